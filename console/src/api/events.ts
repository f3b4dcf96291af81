/** The fields of a server-sent event. A comment is an event without fields. */
export interface ServerEvent {
  id?: string;
  event?: string;
  data?: string;
}

/** Reads server-sent events as the nodes write them: each field once, and each line ended by `\n`. */
export async function* readEvents(response: Response): AsyncGenerator<ServerEvent> {
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let unfinishedLine = '';
  let event: ServerEvent = {};
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = chunk.value.split('\n');
    lines[0] = unfinishedLine + lines[0];
    unfinishedLine = lines.pop()!;
    for (const line of lines) {
      const [prefix, field] = /^(id|event|data): ?/.exec(line) ?? [];
      if (prefix) event[field as keyof ServerEvent] = line.slice(prefix.length);
      if (line !== '') continue;
      yield event;
      event = {};
    }
  }
}
