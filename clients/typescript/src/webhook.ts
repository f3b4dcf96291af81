// Verifies the signatures of push deliveries, as in Standard Webhooks.

import { createHmac, timingSafeEqual } from "node:crypto";

/** Those of `fetch`, or of `node:http`. */
type RequestHeaders = Iterable<[string, string]> | Record<string, string | string[] | undefined>;

/** The request is not a recent delivery that was signed with one of the secrets. */
export class SignatureError extends Error {
    override name = "SignatureError";
}

export class Webhook {
    readonly #keys: Buffer[];
    readonly #toleranceMs: number;

    /** Give the old and the new secret during a rotation. The tolerance limits the age of a delivery, and the difference of the clocks. */
    constructor(secrets: string | string[], { toleranceMs = 300_000 } = {}) {
        this.#keys = [secrets].flat().map(readSecret);
        if (this.#keys.length === 0) throw new TypeError("a webhook needs at least one signing secret");
        this.#toleranceMs = toleranceMs;
    }

    /** Takes the body as it arrived. Returns the id of the delivery, which is the same in all attempts. */
    verify(body: string | Uint8Array, headers: RequestHeaders): string {
        const entries = Symbol.iterator in headers ? [...headers] : Object.entries(headers);
        const fields = new Map(entries.map(([name, value]) => [name.toLowerCase(), [value].flat().join(" ")]));
        const [id, timestamp, signatures] = ["id", "timestamp", "signature"].map((name) => fields.get(`webhook-${name}`));
        if (!id || !timestamp || !signatures) {
            throw new SignatureError("the delivery is not signed: it needs webhook-id, webhook-timestamp and webhook-signature");
        }
        if (!(/^\d+$/.test(timestamp) && Math.abs(Date.now() - Number(timestamp) * 1000) <= this.#toleranceMs)) {
            throw new SignatureError(`webhook-timestamp is not within ${this.#toleranceMs / 1000} s of the clock of this machine`);
        }
        const given = signatures.split(" ").map((signature) => Buffer.from(signature));
        for (const key of this.#keys) {
            const expected = Buffer.from(`v1,${createHmac("sha256", key).update(`${id}.${timestamp}.`).update(body).digest("base64")}`);
            if (given.some((signature) => signature.length === expected.length && timingSafeEqual(signature, expected))) return id;
        }
        throw new SignatureError("the signature is not valid: does the subscription have this secret?");
    }
}

function readSecret(text: string): Buffer {
    const match = /^\s*whsec_([A-Za-z0-9+/]{32,})=*\s*$/.exec(text);
    if (!match) throw new TypeError("a signing secret must be whsec_ followed by at least 24 bytes in base64");
    return Buffer.from(match[1], "base64");
}
