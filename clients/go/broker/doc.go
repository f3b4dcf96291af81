// Package broker runs the services of a program: alone in its process, or with a Flotilla cluster as their registry and message router.
//
// A [Broker] starts and stops its services, keeps them registered, and calls their handlers. Services address each other
// by type, so the same code works whether they run in one process or in many.
//
// With a cluster, messages are stored there and handled at least once. Without one, they are only in memory. Messages with
// the same key are handled in order. The package defines no service types: they belong to the program.
package broker
