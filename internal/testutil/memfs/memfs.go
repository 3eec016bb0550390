// Package memfs is an in-memory file system with fault injection for testing checkpoints, which most users don't need.
//
//	Process ──┐               ┌─ what programs see (live)
//	Process ──┼──► Disk ──────┤
//	Process ──┘               └─ what survives a power failure (durable)
//
// Several processes may share a disk. The model is a pessimistic reading of POSIX: after a power failure, each unsynced change is
// lost, kept or partly kept. Only a rename is atomic.
//
// The caller injects the faults: Process.Before is called before each operation and may fail it, kill the process, or let another
// process act first. A test can thus step through all operations of a program.
package memfs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// ErrKilled is returned by every operation of a killed process. If Before returns it, the process is killed.
var ErrKilled = errors.New("the process is dead")

// Disk is a simulated disk. Create one with NewDisk. It is safe for concurrent use.
type Disk struct {
	mu        sync.Mutex
	root      *node
	processes []*Process
	capacity  int64
	loseSyncs bool
	protect   bool // see ProtectOpenFiles
	serial    int  // makes temporary names unique
}

// NewDisk returns an empty disk without a size limit.
func NewDisk() *Disk { return &Disk{root: newDir()} }

// SetCapacity limits the total size of the files in bytes; 0 means no limit. A write that exceeds it writes what fits and fails with
// syscall.ENOSPC.
func (d *Disk) SetCapacity(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.capacity = bytes
}

// LoseSyncs makes syncs succeed without any effect.
func (d *Disk) LoseSyncs(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.loseSyncs = on
}

// ProtectOpenFiles applies the rules of Windows: an open file can't be removed, and a directory that contains one can't be renamed. The
// hold on a temporary directory counts as an open file.
func (d *Disk) ProtectOpenFiles(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.protect = on
}

// busy reports whether a path is protected because a live process has a handle at or below it.
func (d *Disk) busy(path string) bool {
	if !d.protect {
		return false
	}
	for _, p := range d.processes {
		for held := range p.held {
			if rest, err := filepath.Rel(path, held); err == nil && filepath.IsLocal(rest) && !p.dead {
				return true
			}
		}
	}
	return false
}

// node is a file or a directory.
type node struct {
	isDir bool

	data, synced []byte // content of a file, and its durable content

	live    map[string]*node // entries of a directory
	durable map[string]*node // its durable entries
	changes []change         // applied to live since the last sync, in order

	holder *Process // holds a temporary directory; nil if none does
}

// change is an atomic change of a directory's entries; nil removes one.
type change map[string]*node

func newDir() *node {
	return &node{isDir: true, live: map[string]*node{}, durable: map[string]*node{}}
}

func apply(entries map[string]*node, c change) {
	for name, n := range c {
		if n == nil {
			delete(entries, name)
		} else {
			entries[name] = n
		}
	}
}

func (n *node) change(c change) {
	apply(n.live, c)
	n.changes = append(n.changes, c)
}

// find returns the node at a path.
func (d *Disk) find(path string) (*node, error) {
	n := d.root
	for _, name := range split(path) {
		if !n.isDir {
			return nil, syscall.ENOTDIR
		}
		if n = n.live[name]; n == nil {
			return nil, fs.ErrNotExist
		}
	}
	return n, nil
}

// parent returns the directory that contains path, and the last element of path. The path itself need not exist.
func (d *Disk) parent(path string) (*node, string, error) {
	names := split(path)
	if len(names) == 0 {
		return nil, "", fs.ErrExist
	}
	n, err := d.dir(filepath.Dir(filepath.Clean(path)))
	return n, names[len(names)-1], err
}

func (d *Disk) dir(path string) (*node, error) {
	n, err := d.find(path)
	if err == nil && !n.isDir {
		return nil, syscall.ENOTDIR
	}
	return n, err
}

func split(path string) []string {
	path = filepath.Clean(path)
	if path == "." {
		return nil
	}
	return strings.FieldsFunc(path, func(r rune) bool { return r == filepath.Separator })
}

// Used returns the total size of the files in bytes.
func (d *Disk) Used() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.used()
}

func (d *Disk) used() int64 {
	sum := int64(0)
	d.root.walk("", func(_ string, n *node) { sum += int64(len(n.data)) })
	return sum
}

// Paths returns the sorted paths of all files and directories except the root.
func (d *Disk) Paths() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	var paths []string
	d.root.walk("", func(path string, _ *node) { paths = append(paths, path) })
	return paths[1:]
}

// walk visits a node and its descendants, sorted by name.
func (n *node) walk(path string, visit func(string, *node)) {
	visit(path, n)
	for _, name := range slices.Sorted(maps.Keys(n.live)) {
		n.live[name].walk(path+string(filepath.Separator)+name, visit)
	}
}

// file returns the regular file at a path.
func (d *Disk) file(path string) (*node, error) {
	n, err := d.find(path)
	if err == nil && n.isDir {
		return nil, syscall.EISDIR
	}
	return n, err
}

// ReadFile returns the contents of a file.
func (d *Disk) ReadFile(path string) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, err := d.file(path)
	if err != nil {
		return nil, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return bytes.Clone(n.data), nil
}

// WriteFile durably replaces the content of an existing file, for tests that corrupt it.
func (d *Disk) WriteFile(path string, data []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	n, err := d.file(path)
	if err != nil {
		return &fs.PathError{Op: "write", Path: path, Err: err}
	}
	n.data, n.synced = bytes.Clone(data), bytes.Clone(data)
	return nil
}

// FlipBit flips a bit of a file; bit 0 is the lowest one of the first byte.
func (d *Disk) FlipBit(path string, bit int) error {
	b, err := d.ReadFile(path)
	if err != nil {
		return err
	}
	if bit < 0 || bit >= 8*len(b) {
		return fmt.Errorf("memfs: %s has no bit %d", path, bit)
	}
	b[bit/8] ^= 1 << (bit % 8)
	return d.WriteFile(path, b)
}

// Truncate truncates a file to n bytes.
func (d *Disk) Truncate(path string, n int) error {
	b, err := d.ReadFile(path)
	if err != nil {
		return err
	}
	if n < 0 || n > len(b) {
		return fmt.Errorf("memfs: can't truncate %s to %d bytes: it has only %d", path, n, len(b))
	}
	return d.WriteFile(path, b[:n])
}

// Remove durably removes a file, or a directory and its contents.
func (d *Disk) Remove(path string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	parent, name, err := d.parent(path)
	if err == nil && parent.live[name] == nil {
		err = fs.ErrNotExist
	}
	if err != nil {
		return &fs.PathError{Op: "remove", Path: path, Err: err}
	}
	delete(parent.live, name)
	delete(parent.durable, name)
	for _, c := range parent.changes {
		delete(c, name)
	}
	return nil
}

// PowerLoss kills all processes and discards what is not durable. choose decides which unsynced changes survive: it returns an integer
// in [0, n), and is called in an order that depends only on the disk's content. If choose is nil, all of them are lost.
func (d *Disk) PowerLoss(choose func(n int) int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if choose == nil {
		choose = func(int) int { return 0 }
	}
	for _, p := range d.processes {
		p.dead = true
	}
	d.processes = nil
	d.root.powerLoss(choose)
}

func (n *node) powerLoss(choose func(int) int) {
	if !n.isDir {
		n.tear(choose)
		return
	}
	for _, c := range n.changes {
		if choose(2) == 1 {
			apply(n.durable, c)
		}
	}
	n.changes = nil
	n.live = maps.Clone(n.durable)
	for _, name := range slices.Sorted(maps.Keys(n.live)) {
		n.live[name].powerLoss(choose)
	}
}

// tear simulates a torn write. What remains is the durable content, or a prefix of the new content, possibly followed by zeros, as if
// the length had reached the disk before the data.
func (n *node) tear(choose func(int) int) {
	if !bytes.Equal(n.data, n.synced) && choose(2) == 1 {
		n.synced = bytes.Clone(n.data[:choose(len(n.data)+1)])
		if choose(2) == 1 {
			clear(n.synced[choose(len(n.synced)+1):])
		}
	}
	n.data = bytes.Clone(n.synced)
}

// Op is an operation that a process is about to perform.
type Op struct {
	N    int    // number of earlier operations of the process
	Name string // mkdir, mkdirtemp, abandoned, create, write, sync, close, open, rename, syncdir, readdir, remove, letgo
	Path string
}

// Process is one program that uses a disk. It implements checkpoint.FS.
type Process struct {
	// Before, if set, is called before each operation. If it returns an error, the operation fails with it and has no effect, except
	// that a write stores half of its bytes. ErrKilled also kills the process. Set Before before the first operation.
	Before func(Op) error

	disk *Disk
	dead bool // guarded by disk.mu, as are ops and held
	ops  int
	held map[string]int // number of open handles by path
}

var _ checkpoint.FS = (*Process)(nil)

// Process starts a process.
func (d *Disk) Process() *Process {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := &Process{disk: d}
	d.processes = append(d.processes, p)
	return p
}

// Kill kills a process. What it wrote remains, and its holds are released.
func (p *Process) Kill() {
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	p.dead = true
}

// Ops returns the number of operations that the process has started.
func (p *Process) Ops() int {
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	return p.ops
}

// Held returns the files and temporary directories that the process has opened and not closed. A failed Close counts as closing.
func (p *Process) Held() []string {
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	return slices.Sorted(maps.Keys(p.held))
}

// handle is an open file or a hold.
type handle struct {
	p    *Process
	path string
	open bool
}

// acquire counts a handle as open. The caller holds the lock.
func (h *handle) acquire() {
	if h.p.held == nil {
		h.p.held = map[string]int{}
	}
	h.open = true
	h.p.held[h.path]++
}

// release counts the handle as closed. It is idempotent.
func (h *handle) release() {
	h.p.disk.mu.Lock()
	defer h.p.disk.mu.Unlock()
	if !h.open {
		return
	}
	h.open = false
	if h.p.held[h.path]--; h.p.held[h.path] == 0 {
		delete(h.p.held, h.path)
	}
}

// do performs an operation under the disk's lock, unless Before fails it.
func (p *Process) do(name, path string, f func(d *Disk) error) error {
	err := p.begin(name, path)
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	if err == nil && p.dead {
		err = ErrKilled
	}
	if err == nil {
		err = f(p.disk)
	}
	if err != nil {
		return &fs.PathError{Op: name, Path: path, Err: err}
	}
	return nil
}

// begin counts an operation and calls Before, without the lock, since Before may use the disk.
func (p *Process) begin(name, path string) error {
	p.disk.mu.Lock()
	op, dead := Op{N: p.ops, Name: name, Path: path}, p.dead
	p.ops++
	p.disk.mu.Unlock()
	if dead || p.Before == nil {
		return nil
	}
	err := p.Before(op)
	if errors.Is(err, ErrKilled) {
		p.Kill()
	}
	return err
}

// Mkdir implements checkpoint.FS.
func (p *Process) Mkdir(path string) error {
	return p.do("mkdir", path, func(d *Disk) error { return d.add(path, newDir()) })
}

// add adds a node at a path.
func (d *Disk) add(path string, n *node) error {
	parent, name, err := d.parent(path)
	if err != nil {
		return err
	}
	if parent.live[name] != nil {
		return fs.ErrExist
	}
	parent.change(change{name: n})
	return nil
}

// MkdirTemp implements checkpoint.FS.
func (p *Process) MkdirTemp(parent, prefix string) (path string, hold io.Closer, err error) {
	h := &tempHold{handle{p: p}, newDir()}
	h.n.holder = p
	err = p.do("mkdirtemp", filepath.Join(parent, prefix), func(d *Disk) error {
		d.serial++
		h.path = filepath.Join(parent, fmt.Sprintf("%s%d", prefix, d.serial))
		if err := d.add(h.path, h.n); err != nil {
			return err
		}
		h.acquire()
		return nil
	})
	return h.path, h, err
}

// tempHold is the hold on a temporary directory.
type tempHold struct {
	handle
	n *node
}

// Close releases the hold.
func (h *tempHold) Close() error {
	h.release()
	return h.p.do("letgo", h.path, func(*Disk) error {
		h.n.holder = nil
		return nil
	})
}

// Abandoned implements checkpoint.FS.
func (p *Process) Abandoned(path string) (abandoned bool, err error) {
	err = p.do("abandoned", path, func(d *Disk) error {
		n, err := d.find(path)
		if err == nil {
			abandoned = n.holder == nil || n.holder.dead
		}
		return err
	})
	return abandoned, err
}

// Create implements checkpoint.FS.
func (p *Process) Create(path string) (checkpoint.File, error) {
	f := &file{handle{p: p, path: path}, &node{}}
	err := p.do("create", path, func(d *Disk) error {
		if err := d.add(path, f.n); err != nil {
			return err
		}
		f.acquire()
		return nil
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

// file is a file that is being written.
type file struct {
	handle
	n *node
}

// Write appends b. A write that fails appends half of it.
func (f *file) Write(b []byte) (int, error) {
	fault := f.p.begin("write", f.path)
	f.p.disk.mu.Lock()
	defer f.p.disk.mu.Unlock()
	n := len(b)
	if fault != nil {
		n /= 2
	} else if f.p.dead {
		fault, n = ErrKilled, 0
	} else if room := f.p.disk.room(); int64(n) > room {
		fault, n = syscall.ENOSPC, int(room)
	}
	f.n.data = append(f.n.data, b[:n]...)
	if fault != nil {
		return n, &fs.PathError{Op: "write", Path: f.path, Err: fault}
	}
	return n, nil
}

// room returns the number of bytes that still fit.
func (d *Disk) room() int64 {
	if d.capacity == 0 {
		return 1 << 62
	}
	return max(0, d.capacity-d.used())
}

// Sync makes the content durable.
func (f *file) Sync() error {
	return f.p.do("sync", f.path, func(d *Disk) error {
		if !d.loseSyncs {
			f.n.synced = bytes.Clone(f.n.data)
		}
		return nil
	})
}

// Close is an operation that can fail.
func (f *file) Close() error {
	f.release()
	return f.p.do("close", f.path, func(*Disk) error { return nil })
}

// Open implements checkpoint.FS. The reader returns the current content and does not see later writes.
func (p *Process) Open(path string) (r io.ReadCloser, size int64, err error) {
	err = p.do("open", path, func(d *Disk) error {
		n, err := d.file(path)
		if err == nil {
			o := &opened{handle{p: p, path: path}, bytes.NewReader(bytes.Clone(n.data))}
			o.acquire()
			r, size = o, int64(len(n.data))
		}
		return err
	})
	return r, size, err
}

// opened is a file that is being read.
type opened struct {
	handle
	io.Reader
}

// Close does not fail.
func (o *opened) Close() error {
	o.release()
	return nil
}

// Rename implements checkpoint.FS.
func (p *Process) Rename(from, to string) error {
	return p.do("rename", from, func(d *Disk) error {
		parent, old, err := d.parent(from)
		if err != nil {
			return err
		}
		name := filepath.Base(to)
		switch {
		case filepath.Dir(from) != filepath.Dir(to):
			return syscall.EXDEV
		case parent.live[old] == nil:
			return fs.ErrNotExist
		case parent.live[name] != nil:
			return fs.ErrExist
		case d.busy(from):
			return files.ErrBusy
		}
		parent.change(change{old: nil, name: parent.live[old]})
		return nil
	})
}

// SyncDir implements checkpoint.FS.
func (p *Process) SyncDir(path string) error {
	return p.do("syncdir", path, func(d *Disk) error {
		n, err := d.dir(path)
		if err == nil && !d.loseSyncs {
			n.durable, n.changes = maps.Clone(n.live), nil
		}
		return err
	})
}

// ReadDir implements checkpoint.FS.
func (p *Process) ReadDir(path string) (names []string, err error) {
	err = p.do("readdir", path, func(d *Disk) error {
		n, err := d.dir(path)
		if err == nil {
			names = slices.Sorted(maps.Keys(n.live))
		}
		return err
	})
	return names, err
}

// RemoveAll implements checkpoint.FS. Each file and directory is removed in a separate operation, so a process can die partway.
func (p *Process) RemoveAll(path string) error {
	names, err := p.ReadDir(path)
	if err == nil {
		for _, name := range names {
			if err := p.RemoveAll(filepath.Join(path, name)); err != nil {
				return err
			}
		}
	} else if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
		return err
	}
	return p.do("remove", path, func(d *Disk) error { return d.unlink(path) })
}

// unlink removes a file or an empty directory if it exists.
func (d *Disk) unlink(path string) error {
	parent, name, err := d.parent(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case parent.live[name] == nil:
		return nil
	case len(parent.live[name].live) > 0:
		return syscall.ENOTEMPTY
	case d.busy(path):
		return files.ErrBusy
	}
	parent.change(change{name: nil})
	return nil
}
