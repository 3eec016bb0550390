// Package release holds no code, only tests: programs written against a released version compile with this one.
// testdata has a directory for each released commit:
//
//   - api.txt lists every exported name of its packages, with types, fields and methods;
//   - api-exceptions.txt names what users were never promised, with the reason.
//
// New code is internal by default: testdata/added.txt must list each exported name that no release has yet.
//
// For a new release, remove those names from added.txt, and write its api.txt with
//
//	go test ./internal/testutil/release -run ExportedNames -record testdata/COMMIT/api.txt
//
// Commands, flags and exit codes are tested in cmd/dlnode; stored runs and data in e2e.
package release
