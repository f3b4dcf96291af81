apiVersion: v2
name: flotilla
description: A message broker in which every partition is a Raft group
type: application
version: 0.3.0
appVersion: 0.3.0
# The ordinals of the pods start at 1, because they are the ids of the nodes.
kubeVersion: ">=1.31.0-0"
