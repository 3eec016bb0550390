package secret

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// The local secret protects the nodes and pages that are given no secret, from the other users of the machine. All
// processes of one user find the same one. Unlike the secret of a cluster, it is never copied to another machine.

// Local returns the user's local secret, and generates it if there is none.
func Local() ([]byte, error) { return local(localFiles()) }

// FindLocal returns the user's local secret, or nil if there is no usable one.
func FindLocal() []byte { return find(localFiles()) }

// localFiles lists the places of the local secret, the preferred one first. The temporary directory serves users
// without a writable home directory, such as those of containers and services.
func localFiles() (paths []string) {
	if dir, err := os.UserConfigDir(); err == nil {
		paths = append(paths, filepath.Join(dir, "dlnode", "local-secret"))
	}
	return append(paths, filepath.Join(os.TempDir(), fmt.Sprintf("dlnode-local-secret-%d", os.Geteuid())))
}

func local(paths []string) ([]byte, error) {
	var failures error
	for _, path := range paths {
		secret, err := readOrCreate(path)
		if err == nil {
			return secret, nil
		}
		failures = errors.Join(failures, err)
	}
	return nil, fmt.Errorf("cannot store a secret that keeps other users out: make one of these places writable, "+
		"or give a secret, such as with DLNODE_SECRET=$(dlnode secret):\n%w", failures)
}

func find(paths []string) []byte {
	for _, path := range paths {
		if secret, err := read(path); err == nil {
			return secret
		}
	}
	return nil
}

// readOrCreate returns the secret in a file. Processes that create the file at the same time get the same secret.
func readOrCreate(path string) ([]byte, error) {
	if secret, err := read(path); !errors.Is(err, fs.ErrNotExist) {
		return secret, err
	}
	if err := files.CreatePrivate(path, New()); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	return read(path)
}

// read returns the secret in a file, unless another user may know it.
func read(path string) ([]byte, error) {
	if err := files.CheckPersonal(path); err != nil {
		return nil, err
	}
	text, err := files.ReadRegular(path, 1<<10)
	if err != nil {
		return nil, err
	}
	secret := bytes.TrimSpace(text)
	if IsWeak(secret) {
		return nil, fmt.Errorf("%s: %w; delete the file", path, ErrWeak)
	}
	return secret, nil
}
