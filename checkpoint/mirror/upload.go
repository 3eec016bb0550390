package mirror

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
)

// errSuperseded is returned for a checkpoint that would be pruned immediately, or that was already pruned locally.
var errSuperseded = errors.New("superseded by newer checkpoints")

const (
	// leftover is the age at which objects without a manifest are considered abandoned.
	leftover = 24 * time.Hour
	// reusable is the maximum age at which an object from an interrupted upload is reused. It is much less than leftover, so that no
	// node removes the object in the meantime.
	reusable = time.Hour
)

// upload uploads a checkpoint, and the initial state if the run is a fork, and prunes older ones.
func (m *Mirror) upload(ctx context.Context, o *offer) error {
	if !m.probed {
		if err := m.probe(ctx); err != nil {
			return err
		}
	}
	if start := o.store.Find(o.run, 0); start.Err == nil && o.version != 0 {
		if err := m.send(ctx, o, start); err != nil {
			return err
		}
	}
	e := o.store.Find(o.run, o.version)
	if errors.Is(e.Err, fs.ErrNotExist) {
		return errSuperseded // another process that uses the directory has pruned it
	}
	if e.Err != nil {
		return e.Err
	}
	if err := m.send(ctx, o, e); err != nil {
		return err
	}
	if err := errors.Join(m.prune(ctx, o), m.removeObsolete(ctx, o.run)); err != nil {
		m.reportUnpruned(err)
	}
	return nil
}

// send writes the files of a checkpoint and then its manifest.
func (m *Mirror) send(ctx context.Context, o *offer, e checkpoint.Entry) error {
	remote, err := m.list(ctx, o.run)
	if err != nil {
		return err
	}
	if remote.supersede(e.Transition, m.cfg.Keep) {
		return errSuperseded
	}
	name := checkpoint.Name(o.run, e.Transition)
	corrupt := m.isCorrupt(name)
	own, base, err := o.store.Stored(e)
	if errors.Is(err, fs.ErrNotExist) {
		return errSuperseded
	} else if err != nil {
		return err
	}
	if files := remote[e.Transition]; files.complete() {
		same, err := m.same(ctx, name, e)
		if err != nil || same && !corrupt && files.fit(own.Manifest) {
			return err
		}
	}
	if err := m.sendBase(ctx, o, e, base, corrupt); err != nil {
		return err
	}
	for _, f := range own.Manifest.Files {
		if old, ok := remote[e.Transition][f.Name]; ok && !corrupt && old.Size == f.Size && time.Since(old.Modified) < reusable {
			if m.hasSum(ctx, name, f) == nil {
				continue
			}
		}
		if err := m.sendFile(ctx, o, name, e, f); err != nil {
			return err
		}
	}
	if err := m.confirm(ctx, o, name, own); err != nil {
		return err
	}
	if err := m.publish(ctx, name, e); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.corrupt, name)
	return nil
}

// sendBase uploads the shared base of a checkpoint, if it has one, unless the base is there already. It is never pruned.
func (m *Mirror) sendBase(ctx context.Context, o *offer, e, base checkpoint.Entry, again bool) error {
	if base.Path == "" {
		return nil
	}
	if e.Manifest.IsWhole() { // it has no digest of the trained tensors alone
		switch err := o.store.Verify(e.Path); {
		case errors.Is(err, fs.ErrNotExist):
			return errSuperseded
		case err != nil:
			return err
		}
	}
	name, f := filepath.Base(base.Path), base.Manifest.Files[0]
	if !again && m.hasSum(ctx, name, f) == nil {
		return nil
	}
	return m.sendFile(ctx, o, name, base, f)
}

func (m *Mirror) isCorrupt(name string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.corrupt[name]
}

func (m *Mirror) sendFile(ctx context.Context, o *offer, name string, e checkpoint.Entry, f checkpoint.FileSum) error {
	r, err := o.store.OpenFile(e, f)
	if errors.Is(err, fs.ErrNotExist) {
		return errSuperseded
	}
	if err != nil {
		return err
	}
	defer r.Close() // read-only
	content := &countedReader{Reader: r, n: &m.moved}
	if err := m.objects.Put(ctx, name+"/"+f.Name, content, f.Size, f.SHA256.String()); err != nil {
		if damage := (*checkpoint.Damage)(nil); errors.As(content.err, &damage) {
			return damage
		}
		return err
	}
	return nil
}

// countedReader counts the bytes read and records the file's error, which the request's error may hide.
type countedReader struct {
	io.Reader
	n   *atomic.Int64
	err error
}

func (r *countedReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	r.n.Add(int64(n))
	if err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

// hasSum returns an error unless an object has the size and the digest of a file.
func (m *Mirror) hasSum(ctx context.Context, name string, f checkpoint.FileSum) error {
	size, sum, err := m.objects.Stat(ctx, name+"/"+f.Name)
	if err != nil {
		return err
	}
	if size != f.Size || sum != "" && sum != f.SHA256.String() {
		return fmt.Errorf("%s/%s/%s differs from what this node wrote: another node is writing a different state for the same version", m.objects, name, f.Name)
	}
	return nil
}

// confirm checks again that all files exist before the manifest is written. A faulty node may have replaced one in the meantime, or
// other nodes may be so far ahead that they have pruned this version.
func (m *Mirror) confirm(ctx context.Context, o *offer, name string, e checkpoint.Entry) error {
	for _, f := range e.Manifest.Files {
		if err := m.hasSum(ctx, name, f); err != nil {
			if errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("%s/%s: a file was removed during the upload: %v", m.objects, name, err) // not wrapped, so that it is retried
			}
			return err
		}
	}
	remote, err := m.list(ctx, o.run)
	if err == nil && remote.supersede(e.Transition, m.cfg.Keep) {
		return errSuperseded
	}
	return err
}

// publish writes the manifest.
func (m *Mirror) publish(ctx context.Context, name string, e checkpoint.Entry) error {
	at, text := name+"/"+checkpoint.ManifestName, e.Manifest.Encode()
	if !m.conditional {
		return m.put(ctx, at, text)
	}
	err := m.objects.PutNew(ctx, at, text)
	if !errors.Is(err, fs.ErrExist) {
		return err
	}
	same, err := m.same(ctx, name, e)
	if err == nil && !same {
		return fmt.Errorf("%s/%s: removed a corrupt manifest; the checkpoint will be uploaded again", m.objects, name)
	}
	return err
}

func (m *Mirror) put(ctx context.Context, name string, text []byte) error {
	sum := sha256.Sum256(text)
	return m.objects.Put(ctx, name, bytes.NewReader(text), int64(len(text)), hex.EncodeToString(sum[:]))
}

// same reports whether the remote manifest is that of e. It returns ErrConflict if the manifest belongs to a different state, and
// removes it if the remote checkpoint is corrupt, or has the same state in another format.
func (m *Mirror) same(ctx context.Context, name string, e checkpoint.Entry) (bool, error) {
	at := name + "/" + checkpoint.ManifestName
	text, err := m.read(ctx, at)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil || bytes.Equal(text, e.Manifest.Encode()) {
		return err == nil, err
	}
	reader := newReadFS(ctx, Config{Objects: m.objects}, readTimeout)
	defer reader.close()
	store, err := checkpoint.Open(reader, m.objects.String())
	if err != nil {
		return false, err
	}
	damage := store.Verify(m.objects.String() + "/" + name)
	remote := store.Find(e.Manifest.Trajectory, e.Transition).Manifest
	otherFormat := damage == nil && remote.IsWhole() != e.Manifest.IsWhole() && remote.Digest() == e.Manifest.Digest()
	if reader.err != nil {
		return false, reader.err
	}
	if otherFormat {
		return false, m.objects.Delete(ctx, at)
	}
	if damage == nil {
		return false, fmt.Errorf("%s/%s: %w", m.objects, name, checkpoint.ErrConflict)
	}
	m.log.Warn("replacing a corrupt checkpoint", "error", damage)
	return false, m.objects.Delete(ctx, at)
}

func (m *Mirror) read(ctx context.Context, name string) ([]byte, error) {
	reader := newReadFS(ctx, Config{Objects: m.objects}, reportAfter) // resumes after a broken connection
	defer reader.close()
	r, size, err := reader.Open(name)
	if err != nil {
		return nil, err
	}
	defer r.Close() // read-only
	return io.ReadAll(io.LimitReader(r, min(size, 1<<20)))
}

// --- remote listing ---

// files are the objects of one checkpoint, by their names in it.
type files map[string]Object

func (f files) complete() bool { _, ok := f[checkpoint.ManifestName]; return ok }

// fit reports whether the files have the sizes in a manifest.
func (f files) fit(m checkpoint.Manifest) bool {
	for _, want := range m.Files {
		if f[want.Name].Size != want.Size {
			return false
		}
	}
	return true
}

// stale reports whether a checkpoint has no manifest and was abandoned by its uploader.
func (f files) stale() bool {
	for _, o := range f {
		if time.Since(o.Modified) < leftover {
			return false
		}
	}
	return !f.complete()
}

// versions holds the checkpoints of a run, including those without a manifest.
type versions map[uint64]files

// supersede reports whether a version would be pruned immediately, or already has been.
func (vs versions) supersede(version uint64, keep int) bool {
	newer := 0
	for v, f := range vs {
		if v > version && f.complete() {
			newer++
		}
	}
	return version > 0 && keep > 0 && newer >= keep
}

// ours matches the names of the objects that a Mirror writes. It never touches others.
var ours = regexp.MustCompile(`^([0-9a-f]{16})/([0-9]{12})/[a-z]+\.(json|safetensors)$`)

func (m *Mirror) list(ctx context.Context, run [32]byte) (versions, error) {
	prefix, _, _ := strings.Cut(checkpoint.Name(run, 0), "/")
	all, err := m.objects.List(ctx, prefix+"/")
	if err != nil {
		return nil, err
	}
	vs := versions{}
	for _, o := range all {
		if part := ours.FindStringSubmatch(o.Name); part != nil {
			v, _ := strconv.ParseUint(part[2], 10, 64) // twelve digits
			if vs[v] == nil {
				vs[v] = files{}
			}
			vs[v][path.Base(o.Name)] = o
		}
	}
	return vs, nil
}

// prune removes old checkpoints and the leftovers of abandoned uploads.
func (m *Mirror) prune(ctx context.Context, o *offer) error {
	remote, err := m.list(ctx, o.run)
	if err != nil {
		return err
	}
	var complete []uint64
	for v, f := range remote {
		if f.complete() {
			complete = append(complete, v)
		} else if f.stale() {
			err = errors.Join(err, m.remove(ctx, f))
		}
	}
	for _, v := range (checkpoint.Policy{Keep: m.cfg.Keep}).Victims(complete, o.version) {
		err = errors.Join(err, m.remove(ctx, remote[v]))
	}
	return err
}

// removeObsolete removes the checkpoints that Config.Retention returns for a run.
func (m *Mirror) removeObsolete(ctx context.Context, run [32]byte) error {
	if m.cfg.Retention == nil {
		return nil
	}
	reader := newReadFS(ctx, Config{Objects: m.objects}, reportAfter) // the next upload tries again
	defer reader.close()
	uploaded, err := checkpoint.Open(reader, m.objects.String())
	if err != nil {
		return err
	}
	obsolete, err := m.cfg.Retention.Obsolete(uploaded, run)
	if err = cmp.Or(reader.err, err); err != nil {
		return err
	}
	byRun := map[[32]byte][]uint64{}
	for _, e := range obsolete {
		byRun[e.Manifest.Trajectory] = append(byRun[e.Manifest.Trajectory], e.Transition)
	}
	for other, victims := range byRun {
		err = errors.Join(err, m.removeOfRun(ctx, other, victims))
	}
	return err
}

// removeOfRun removes some checkpoints of an obsolete run. It first removes those without a manifest, since nothing
// leads to them once the run has no complete checkpoint.
func (m *Mirror) removeOfRun(ctx context.Context, run [32]byte, victims []uint64) error {
	remote, err := m.list(ctx, run)
	for _, f := range remote {
		if !f.complete() {
			err = errors.Join(err, m.remove(ctx, f))
		}
	}
	for _, v := range victims {
		if err == nil {
			err = m.remove(ctx, remote[v])
		}
	}
	return err
}

// remove removes the objects of a checkpoint, the manifest first.
func (m *Mirror) remove(ctx context.Context, f files) error {
	if manifest, ok := f[checkpoint.ManifestName]; ok {
		if err := m.objects.Delete(ctx, manifest.Name); err != nil {
			return err
		}
	}
	for name, o := range f {
		if name != checkpoint.ManifestName {
			if err := m.objects.Delete(ctx, o.Name); err != nil {
				return err
			}
		}
	}
	return nil
}
