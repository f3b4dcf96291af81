// Command load takes messages from a queue of Flotilla over gRPC, from a share group, or from NATS JetStream.
//
//	load flotilla ADDRESSES QUEUE COUNT WORKERS BATCH  accepts all COUNT messages
//	load nats ADDRESSES STREAM COUNT WORKERS BATCH     the same with a new consumer of NATS
//	load nats-fill ADDRESSES STREAM COUNT BYTES        creates the stream with its messages
//	load share ADDRESSES GROUP TOPIC WORKERS BATCH     share consumers of franz-go, for ../workers
//	load work ADDRESSES QUEUE NAME LOG                 one worker for jobs, until stdin is closed
//	load hold ADDRESSES QUEUE COUNT WORKERS SECONDS    holds the first message, and accepts the COUNT later ones
//	load describe ADDRESSES QUEUE                      the node that delivers, and the number of finished messages
//	load endpoint COUNT                                prints its URL, and responds to COUNT pushed messages
//
// CA_FILE in the environment turns on TLS, and KEY_NAME and KEY_FILE turn on authentication.
//
// The results are printed as one JSON object. The other files have a build tag, because they compile only after
// ../comparison/tools.py has generated the stubs from proto/.
package main
