"""Compares what the clients have read with what they have written: compare.py COUNT STORED LANGUAGE...

A consumer may read an offset again after a rebalance. A value must have only one offset.
"""
import sys

count, stored, languages = int(sys.argv[1]), int(sys.argv[2]), sys.argv[3:]
written = {(language, number) for language in languages for number in range(count)}
logs, lost, doubled, misordered = [], 0, max(0, stored - len(written)), 0
for reader in languages:
    log, next_offset, last_number = {}, {}, {}
    with open(reader) as lines:
        for partition, offset, writer, number in map(str.split, lines):
            offset, number = int(offset), int(number)
            if log.get((partition, offset)) == (writer, number):
                continue
            misordered += offset != next_offset.get(partition, 0) or number < last_number.get((partition, writer), 0)
            log[partition, offset] = writer, number
            next_offset[partition], last_number[partition, writer] = offset + 1, number
    lost += len(written - set(log.values()))
    doubled += len(log) - len(set(log.values()))
    logs.append(log)
has_passed = not (lost or doubled or misordered) and stored == len(written) and all(log == logs[0] for log in logs)
print(f"verdict: {'PASS' if has_passed else 'FAIL'} {stored} records, read by {len(logs)} groups, "
      f"{lost} lost, {doubled} duplicated, {misordered} out of order")
sys.exit(not has_passed)
