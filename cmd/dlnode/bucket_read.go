package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/internal/net/bucket"
)

// below matches what an address has after that of a store, if it names one run or one checkpoint in it.
var below = regexp.MustCompile(`/[0-9a-f]{16}(/[0-9]{12})?/?$`)

// find finds the checkpoints at a path or at the address of a bucket.
func (m *Main) find(path string) (*checkpoints, error) {
	if !bucket.IsAddress(path) {
		if err := bucket.CheckPath(path); err != nil {
			return nil, exit(codeUsage, err)
		}
		return findCheckpoints(path)
	}
	path = bucket.Scheme + strings.TrimRight(path[len(bucket.Scheme):], "/")
	objects, err := bucket.Open(below.ReplaceAllString(path, ""), m.getenv)
	if err != nil {
		return nil, exit(codeUsage, err)
	}
	store, failed, err := mirror.Store(context.Background(), objects)
	if err != nil {
		return nil, bucketError(err)
	}
	entries, err := store.List()
	if err = errors.Join(failed(), err); err != nil {
		return nil, bucketError(err)
	}
	found := &checkpoints{store: store, failed: failed, entries: slices.DeleteFunc(entries, func(e checkpoint.Entry) bool {
		return e.Path != path && !strings.HasPrefix(e.Path, path+"/")
	})}
	if len(found.entries) == 0 {
		return nil, exit(codeData, fmt.Errorf("no checkpoints in %s", path))
	}
	found.single = len(found.entries) == 1 && found.entries[0].Path == path
	return found, nil
}

// dirOf is filepath.Dir, also for addresses.
func dirOf(path string) string {
	if bucket.IsAddress(path) {
		return path[:strings.LastIndexByte(path, '/')]
	}
	return filepath.Dir(path)
}
