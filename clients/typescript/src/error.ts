/** A failed call. */
export class FlotillaError extends Error {
    override name = "FlotillaError";
    /** A word such as UNKNOWN_TOPIC, if a node has responded. */
    code?: string;
    status?: number;
    /** The call may succeed later. */
    retryable = false;
    /** The call has changed nothing. */
    definite = false;
    retryAfterMs = 0;
    /** To repeat a publish without a duplicate, give it this id. */
    messageId?: string;

    constructor(message: string, facts: Partial<FlotillaError> = {}) {
        super(message);
        Object.assign(this, facts);
    }
}
