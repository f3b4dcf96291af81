// Package flotillav1 is the generated code for the parts of Flotilla's gRPC API that services need.
package flotillav1

import "google.golang.org/protobuf/reflect/protoregistry"

//go:generate ./generate

// The generated code registers itself here. With the global registries, a program that has its own code for
// flotilla.v1 would panic at its start, because each name would be registered twice.
var (
	files = new(protoregistry.Files)
	types = new(protoregistry.Types)
)
