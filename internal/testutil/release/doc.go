// Package release holds no code, only tests: programs written against a released version compile with this one. In testdata:
//
//   - NUMBER-COMMIT.api lists the exported names, with types, fields and methods, in which a release differs from the release before;
//   - exceptions.txt names what users were never promised, with the reason, and exceptions-COMMIT.txt adds to that for one release;
//   - added.txt must list each exported name that no release has yet, since new code is internal by default.
//
// For a new release, remove its names from added.txt, and record them with
//
//	DLNODE_LONG_TESTS=1 go test ./internal/testutil/release -run ExportedNames -record COMMIT
//
// Commands, flags and exit codes are tested in cmd/dlnode; stored runs and data in e2e; the files of hosts in internal/launch.
package release
