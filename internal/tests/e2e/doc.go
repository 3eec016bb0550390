// Package e2e holds no code, only tests: they start real dlnode processes on this machine, inject faults, and check the
// result. The protocol is tested in package sim; here each kind of fault has one test, for sockets, signals and real files.
//
// The tests compare SHA-256 of the model and of the whole state with those of one process alone in an empty directory.
// They must be equal whatever happened to the run: kills, freezes, joins, corrupt checkpoints, another number of nodes.
// The journals must show that every state version was reached, no node went back, each microbatch was computed by one rank,
// and each epoch used every sample once.
//
// Most tests are long tests:
//
//	DLNODE_LONG_TESTS=1 go test ./internal/tests/e2e    short forms
//	go test -v ./internal/tests/e2e -run NAME           the short form of one test
//	go test -v ./internal/tests/e2e -full               everything, on MNIST where it is available, with measured times
//
// gpu_rig_linux_test.go says how the tests of GPUs run on a real card.
//
// Files: main_test.go builds the program, job_test.go has the jobs, fleet_test.go starts processes with package rig and checks
// their results; the others are the tests.
package e2e
