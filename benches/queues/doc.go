// Command load takes messages from a queue of Flotilla over gRPC.
//
//	load flotilla ADDRESSES QUEUE COUNT WORKERS BATCH  accepts all COUNT messages
//	load work ADDRESSES QUEUE NAME LOG                 one worker for jobs, until stdin is closed
//	load hold ADDRESSES QUEUE COUNT WORKERS SECONDS    holds the first message, and accepts the COUNT later ones
//	load describe ADDRESSES QUEUE                      the node that delivers, and the number of finished messages
//	load endpoint COUNT                                prints its URL, and responds to COUNT pushed messages
//
// The results are printed as one JSON object. The other files have a build tag, because they compile only after
// ../comparison/tools.py has generated the stubs from proto/.
package main
