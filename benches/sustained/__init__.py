"""The comparison with Kafka: one long load on new nodes, which is measured after it has settled.

    run -> method: pure decisions about windows of the load
     +- clients: Java's producers, the same for each system
     +- systems: the nodes of Flotilla or Kafka, on loopback or on the reference deployment
"""
