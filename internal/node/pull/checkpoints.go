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

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// served matches the paths that a node serves: its checkpoint directory, a run in it, a checkpoint, its files, a shared base, and the ledger.
var served = regexp.MustCompile(`^([0-9a-f]{16}/([0-9]{12}/([a-z]+\.(json|safetensors))?)?|base-(pieces-)?[0-9a-f]{64}/(frozen\.safetensors)?|ledger\.bin)?$`)

// Answer serves [Checkpoints] from dir. A directory name ends in a slash, and the answer lists its entries, one per line. A request for
// zero bytes of a file returns its size.
func Answer(dir, path string, offset int64, length int) ([]byte, error) {
	if !served.MatchString(path) {
		return nil, fmt.Errorf("%q is not part of a checkpoint", path)
	}
	name := filepath.Join(dir, filepath.FromSlash(path))
	if path == "" || strings.HasSuffix(path, "/") {
		return list(name, path)
	}
	return ReadPart(name, offset, length)
}

// list leaves out the files that Answer would refuse, since a client copies all that a checkpoint's listing has.
func list(dir, path string) (blob []byte, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !e.Type().IsRegular() || served.MatchString(path+e.Name()) {
			blob = append(append(blob, e.Name()...), '\n')
		}
	}
	return blob, err
}

// ReadPart returns at most length bytes of a file or, if length is 0, its size as a decimal number.
func ReadPart(name string, offset int64, length int) ([]byte, error) {
	f, err := files.OpenStored(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadPartOf(f, offset, length)
}

// ReadPartOf is like ReadPart, for an open file.
func ReadPartOf(f *os.File, offset int64, length int) ([]byte, error) {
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

// Newest returns the latest valid state of a run that the node at addr has on disk, and the corrupt checkpoints that it skipped. The error
// wraps checkpoint.ErrNone if there is none. Frozen tensors are read from the store own, which may be nil, if that has them.
func Newest(ctx context.Context, client *rpc.Client, addr string, fingerprint [32]byte, own *checkpoint.Store) (*checkpoint.Snapshot, []checkpoint.Skipped, error) {
	n := &node{ctx: ctx, client: client, addr: addr, start: checkpoint.Name(fingerprint, 0)}
	store, err := checkpoint.Open(n, ".")
	if err != nil {
		return nil, nil, err
	}
	store.Decoder.Narrow = true
	if own != nil {
		n.own, store.Decoder = own.Dir(), own.Decoder
	}
	snap, skipped, err := store.Latest(fingerprint)
	if n.failed != nil { // the store would mistake a broken connection for corruption, and return an older state
		return nil, nil, n.failed
	}
	return snap, skipped, err
}

// node is a read-only file system on the disk of another node.
type node struct {
	checkpoint.FS // nil: a store that is only read calls no other method
	ctx           context.Context
	client        *rpc.Client
	addr          string
	own, start    string // a local store or "", and the checkpoint that, like a shared base, is read from there if it exists
	failed        error  // the first error other than a missing file
}

func (n *node) call(name string, offset int64, length int) ([]byte, error) {
	b, err := Checkpoints.Join(strings.TrimPrefix(filepath.ToSlash(name), "./")).Get(n.ctx, n.client, n.addr, offset, length)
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
	b, err := n.call(path, 0, 0)
	return strings.Fields(string(b)), err
}

// Open implements checkpoint.FS.
func (n *node) Open(path string) (io.ReadCloser, int64, error) {
	if dir := filepath.ToSlash(filepath.Dir(path)); n.own != "" && (dir == n.start || strings.HasPrefix(dir, "base-")) {
		if r, size, err := checkpoint.OS().Open(filepath.Join(n.own, path)); err == nil {
			return r, size, nil
		}
	}
	b, err := n.call(path, 0, 0)
	if err != nil {
		return nil, 0, err
	}
	size, err := strconv.ParseInt(string(b), 10, 64)
	if err != nil || size < 0 {
		return nil, 0, fmt.Errorf("the size of %s on %s is invalid: %q", path, n.addr, b)
	}
	return io.NopCloser(NewReader(int(min(max(size, 1), rpc.MaxPart)), func(offset int64, dst []byte) (int, error) {
		b, err := n.call(path, offset, len(dst))
		return copy(dst, b), err
	})), size, nil
}
