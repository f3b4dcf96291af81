// Package generated tests the Go client of OpenAPI Generator. The test has a build tag, because it compiles only after
// ../run.py has copied it into the generated module.
package generated
