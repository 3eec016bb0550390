// Package pull copies checkpoints from a running node to another machine. Both ends are here: the node answers requests with
// [Answer], and [Newest] reads its checkpoints as if they were on a disk, and verifies them in the same way.
package pull

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
)

// Requests are for parts of files, as those for data. The name of a directory ends in a slash, and the answer has the names in it,
// each on a line. A request for no bytes of a file is answered with its size.
const prefix = "checkpoints/"

// served matches what a node gives away: the directory of its checkpoints, a run in it, a checkpoint, and the files of one.
var served = regexp.MustCompile(`^([0-9a-f]{16}/([0-9]{12}/([a-z]+\.(json|safetensors))?)?)?$`)

// Answer answers a request for checkpoints in dir. ok is false if the request is for something else.
func Answer(dir string, r rpc.PartRequest) (blob []byte, ok bool, err error) {
	path, ok := strings.CutPrefix(r.Name, prefix)
	if !ok {
		return nil, false, nil
	}
	if !served.MatchString(path) {
		return nil, true, fmt.Errorf("%q is no part of a checkpoint", path)
	}
	name := filepath.Join(dir, filepath.FromSlash(path))
	if path == "" || strings.HasSuffix(path, "/") {
		blob, err = list(name)
	} else {
		blob, err = read(name, r.Offset, r.Length)
	}
	return blob, true, err
}

func list(dir string) (blob []byte, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		blob = append(append(blob, e.Name()...), '\n')
	}
	return blob, err
}

func read(name string, offset int64, length int) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if length == 0 {
		info, err := f.Stat()
		if err != nil {
			return nil, err
		}
		return strconv.AppendInt(nil, info.Size(), 10), nil
	}
	blob := make([]byte, length)
	n, err := f.ReadAt(blob, offset)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return blob[:n], err
}

// Newest returns the newest undamaged state that the node at addr has on its disk for the run with a fingerprint, and the damaged
// ones that it skipped. The error wraps checkpoint.ErrNone if there is none.
func Newest(ctx context.Context, client *rpc.Client, addr string, fingerprint [32]byte) (*checkpoint.Snapshot, []checkpoint.Skipped, error) {
	n := &node{ctx: ctx, client: client, addr: addr}
	store, err := checkpoint.Open(n, ".")
	if err != nil {
		return nil, nil, err
	}
	snap, skipped, err := store.Latest(fingerprint)
	if n.failed != nil { // the store takes a broken connection for damage, and would return an older state
		return nil, nil, n.failed
	}
	return snap, skipped, err
}

// node is the disk of a node as a file system that can only be read.
type node struct {
	checkpoint.FS // nil: a store that is only read calls no other method
	ctx           context.Context
	client        *rpc.Client
	addr          string
	failed        error // the first call that failed for another reason than a missing file
}

const (
	silence    = 10 * time.Second // of a node that is asked
	maxListing = 1 << 20          // bytes
)

func (n *node) call(name string, offset int64, length int, limit int64) ([]byte, error) {
	name = prefix + strings.TrimPrefix(filepath.ToSlash(name), "./")
	b, err := n.client.Part(n.ctx, n.addr, rpc.PartRequest{Name: name, Offset: offset, Length: length}, limit, silence)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && n.failed == nil {
		n.failed = err
	}
	return b, err
}

// ReadDir implements checkpoint.FS.
func (n *node) ReadDir(path string) ([]string, error) {
	if path = filepath.ToSlash(path) + "/"; path == "./" {
		path = ""
	}
	b, err := n.call(path, 0, 0, maxListing)
	return strings.Fields(string(b)), err
}

// Open implements checkpoint.FS.
func (n *node) Open(path string) (io.ReadCloser, int64, error) {
	b, err := n.call(path, 0, 0, maxListing)
	if err != nil {
		return nil, 0, err
	}
	size, err := strconv.ParseInt(string(b), 10, 64)
	if err != nil {
		return nil, 0, fmt.Errorf("the size of %s on %s: %w", path, n.addr, err)
	}
	return &file{node: n, path: path, size: size}, size, nil
}

// file reads a file of a node in parts.
type file struct {
	node       *node
	path       string
	size, read int64
	part       []byte // what has come and is not read yet
}

func (f *file) Read(b []byte) (int, error) {
	if len(f.part) == 0 {
		if f.read == f.size {
			return 0, io.EOF
		}
		part, err := f.node.call(f.path, f.read, int(min(rpc.MaxPart, f.size-f.read)), rpc.MaxPart)
		if err == nil && len(part) == 0 {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return 0, err
		}
		f.part = part
		f.read += int64(len(part))
	}
	k := copy(b, f.part)
	f.part = f.part[k:]
	return k, nil
}

func (f *file) Close() error { return nil }
