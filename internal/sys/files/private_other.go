//go:build !unix

package files

import "fmt"

// CheckPrivate always fails, since access lists decide who may read a file.
func CheckPrivate(path string) error {
	return fmt.Errorf("file modes do not restrict access to %s on this system", path)
}

// CheckPersonal accepts a file in the user's configuration directory or in the temporary directory. Both are in the
// user's profile, which others cannot read.
func CheckPersonal(string) error { return nil }
