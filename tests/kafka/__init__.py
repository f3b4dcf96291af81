"""Kafka's clients write to one topic of the reference deployment, and each reads all of it in a consumer group. A node is killed meanwhile.

Each client takes the arguments PROPERTIES_FILE TOTAL. It sends each line "KEY VALUE" of stdin to `shop.orders` with an idempotent producer.
It prints "wrote PARTITION OFFSET KEY VALUE" for each acknowledgement, and "read PARTITION OFFSET KEY VALUE" for each record that it reads.
It ends when stdin is closed and it has read TOTAL different values.
"""
