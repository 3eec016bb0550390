package checkpoint_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/testutil/memfs"
)

// partlyFrozen returns a state whose trained tensors lie before, between and after frozen ones. Some are longer than a read.
func partlyFrozen(version uint64) *checkpoint.Snapshot {
	s := snapshot(version)
	s.Frozen = map[string]bool{"dense_1/frozen": true, "e": true}
	for name, n := range map[string]int{"dense_1/frozen": 40_000, "e": 3, "empty": 0, "f": 20_000} {
		data := make([]float32, n)
		for i := range data {
			if data[i] = float32(i); !s.Frozen[name] {
				data[i] += float32(version)
			}
		}
		s.Model = append(s.Model, checkpoint.Tensor{Name: name, Shape: []int{n}, Data: data})
	}
	return s
}

// withBase is partlyFrozen with a shared base, which also has a tensor of bfloat16 values and one of float16 values.
func withBase(version uint64) *checkpoint.Snapshot {
	s := partlyFrozen(version)
	for name, period := range map[string]int{"brain": 256, "half": 2048} {
		data := make([]float32, 40_001)
		for i := range data {
			data[i] = float32(i % period)
		}
		s.Model, s.Frozen[name] = append(s.Model, checkpoint.Tensor{Name: name, Shape: []int{1, len(data)}, Data: data}), true
	}
	s.SharedBase = true
	return s
}

func bases(d *memfs.Disk) []string {
	return slices.DeleteFunc(d.Paths(), func(path string) bool { return filepath.Base(path) != "frozen.safetensors" })
}

func TestASharedBaseIsStoredOnceIn16Bits(t *testing.T) {
	d := newDisk()
	store, snap, extended := open(t, d.Process()), withBase(7), withBase(9)
	extended.Trajectory[0]++
	for _, s := range []*checkpoint.Snapshot{withBase(0), snap, extended} {
		if saved := save(t, store, s); s != extended && !isShared(d, s) || saved.Digest != checkpoint.Digest(s) {
			t.Fatalf("version %d has another digest, or other files: %v", s.Transition, d.Paths())
		}
	}
	base, err := d.ReadFile(bases(d)[0])
	if want := 4*40_003 + 2*80_002; err != nil || len(bases(d)) != 1 || len(base) < want || len(base) > want+500 {
		t.Errorf("the bases %v have %d bytes, want one of %d and a header (%v)", bases(d), len(base), want, err)
	}
	if err := d.FlipBit(bases(d)[0], 8*10_000); err != nil || store.Verify(pathOf(snap)) == nil {
		t.Errorf("a corrupt base is not found (%v)", err)
	}
	save(t, store, withBase(8)) // repairs it
	got, err := store.LoadVersion(snap.Trajectory, 7)
	if err != nil {
		t.Fatal(err)
	}
	if half, _ := checkpoint.Find(got.Model, "half"); checkpoint.Digest(got) != checkpoint.Digest(snap) || len(half.Data) != 40_001 {
		t.Error("the checkpoint does not read as its float32 form")
	}
	copied := newDisk()
	if save(t, open(t, copied.Process()), got); !slices.Equal(bases(copied), bases(d)) {
		t.Errorf("a copy has the files %v", copied.Paths())
	}
}

func TestHashingCountsAsProgress(t *testing.T) {
	const chunks = 64 // of 64 KiB
	counted := func(base bool) (first, again uint64) {
		snap := snapshot(7)
		snap.Model = append(snap.Model, checkpoint.Tensor{Name: "large", Shape: []int{chunks << 14}, Data: make([]float32, chunks<<14)})
		snap.Frozen, snap.SharedBase = map[string]bool{"large": true}, base
		p := newDisk().Process()
		fsys, progress := checkpoint.Watch(p)
		store, ops := open(t, fsys), uint64(0)
		p.Before = func(memfs.Op) error { ops++; return nil }
		save(t, store, snap)
		first = progress.Load() - ops
		save(t, store, snap)
		return first, progress.Load() - ops - first
	}
	plain, again := counted(false)
	if shared, _ := counted(true); shared < plain+chunks || again < chunks {
		t.Errorf("progress beside file operations: %d with a base, %d without, %d for an existing checkpoint", shared, plain, again)
	}
}

func TestABaseIsReadAgainOnlyIfItHasChanged(t *testing.T) {
	fsys, _ := checkpoint.Watch(checkpoint.OS())
	store, err := checkpoint.Open(fsys, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	save(t, store, withBase(0))
	files, _ := filepath.Glob(filepath.Join(store.Dir(), "base-*", "*"))
	info, _ := os.Stat(files[0])
	if err := os.WriteFile(files[0], make([]byte, info.Size()), 0o600); err != nil {
		t.Fatal(err)
	}
	for i, read := range []bool{false, true} {
		if err := os.Chtimes(files[0], time.Time{}, info.ModTime().Add(time.Duration(i)*time.Hour)); err != nil {
			t.Fatal(err)
		}
		if err := store.Verify(save(t, store, withBase(uint64(1+i))).Path); (err == nil) != read {
			t.Errorf("modified %d hours later: %v", i, err)
		}
	}
	other := withBase(3)
	frozen, _ := checkpoint.Find(other.Model, "brain")
	frozen.Data[0]++
	if err := store.Verify(save(t, store, other).Path); err != nil {
		t.Errorf("other frozen tensors of the same size: %v", err)
	}
}

func TestACorruptBaseIsNamedAndKeepStartRepairsIt(t *testing.T) {
	checkRepair(t, withBase)
	checkRepair(t, indexed)
	checkRepair(t, final)
}

func checkRepair(t *testing.T, state func(uint64) *checkpoint.Snapshot) {
	d := newDisk()
	store := open(t, d.Process())
	save(t, store, state(0))
	path := save(t, store, state(7)).Path
	for _, file := range []string{bases(d)[0], filepath.Join(path, "trained.safetensors")} {
		if err := errors.Join(store.Verify(path), d.FlipBit(file, 8*10_000)); err != nil {
			t.Fatal(err)
		}
		if _, err := store.Load(path); err == nil || !strings.Contains(err.Error(), file+": ") {
			t.Errorf("%s is corrupt: %v", file, err)
		}
		if err := store.Verify(path); err == nil || !strings.Contains(err.Error(), file+": ") {
			t.Errorf("%s is corrupt: %v", file, err)
		}
		if err := store.KeepStart(state(0)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestADecoderSavesMemoryAndChangesNoValue(t *testing.T) {
	store, snap := open(t, newDisk().Process()), withBase(7)
	path := save(t, store, snap).Path
	load := func() (*checkpoint.Snapshot, map[string]checkpoint.Tensor) {
		got, err := store.Load(path)
		if err != nil || checkpoint.Digest(got) != checkpoint.Digest(snap) || !bytes.Equal(checkpoint.Marshal(got.Widened()), checkpoint.Marshal(got)) {
			t.Fatalf("the state differs (%v)", err)
		}
		byName := map[string]checkpoint.Tensor{}
		for _, x := range got.Model {
			byName[x.Name] = x
		}
		return got, byName
	}
	store.Decoder.Narrow = true
	got, first := load()
	if first["brain"].Values().Type() != "BF16" || first["half"].Values().Type() != "F16" {
		t.Fatal("the tensors do not have 16 bits")
	}
	store.Decoder.Known, first["half"].Half.Bits[40_000] = got.Model, 1
	_, second := load()
	if &second["brain"].Half.Bits[0] != &first["brain"].Half.Bits[0] || &second["e"].Data[0] != &first["e"].Data[0] {
		t.Error("known tensors are not shared")
	}
	for _, late := range []float32{257, 1 << 20, 0.1} { // in the last chunk, a value that needs another type
		brain, _ := checkpoint.Find(snap.Model, "brain")
		brain.Data[40_000], snap.Transition = late, snap.Transition+1
		path = save(t, store, snap).Path
		load()
	}
}

func isShared(d *memfs.Disk, s *checkpoint.Snapshot) bool {
	has := func(name string) bool { return slices.Contains(d.Paths(), filepath.Join(pathOf(s), name)) }
	return has("trained.safetensors") && !has("model.safetensors")
}

func TestACheckpointThatSharesTensorsReadsAsAWholeOne(t *testing.T) {
	d := newDisk()
	store, start, snap := open(t, d.Process()), partlyFrozen(0), partlyFrozen(7)
	save(t, store, start)
	before := d.Used()
	saved := save(t, store, snap)
	if isShared(d, start) || !isShared(d, snap) || d.Used()-before > before/2 {
		t.Fatalf("version 0 takes %d bytes, and version 7 %d: %v", before, d.Used()-before, d.Paths())
	}
	if saved.Digest != checkpoint.Digest(snap) || saved.ModelDigest != checkpoint.ModelDigest(snap) {
		t.Error("sharing changes the digests")
	}
	got, _, err := store.Latest(snap.Trajectory)
	if err != nil {
		t.Fatal(err)
	}
	requireSame(t, got, snap)
	if err := store.Verify(saved.Path + "/"); err != nil {
		t.Error(err)
	}
	if !save(t, store, got).Kept {
		t.Error("the same state, saved whole, replaces the checkpoint")
	}

	copied := newDisk()
	save(t, open(t, copied.Process()), got)
	want, err := copied.ReadFile(filepath.Join(pathOf(snap), "model.safetensors"))
	if err != nil {
		t.Fatal(err)
	}
	e := store.Find(snap.Trajectory, 7)
	r, err := store.OpenFile(e, e.Manifest.Files[3])
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if b, err := io.ReadAll(iotest.HalfReader(r)); err != nil || !bytes.Equal(b, want) {
		t.Errorf("the file has %d bytes and differs from the %d of a copy (%v)", len(b), len(want), err)
	}
}

func TestACheckpointIsWholeUnlessVersion0HasItsFrozenTensors(t *testing.T) {
	other := partlyFrozen(0)
	frozen, _ := checkpoint.Find(other.Model, "e")
	frozen.Data[2]++
	for name, start := range map[string]*checkpoint.Snapshot{"none": nil, "other values": other, "other tensors": snapshot(0)} {
		d := newDisk()
		store, snap := open(t, d.Process()), partlyFrozen(7)
		if start != nil {
			save(t, store, start)
		}
		if err := store.Verify(save(t, store, snap).Path); err != nil || strings.Contains(strings.Join(d.Paths(), " "), "trained") {
			t.Errorf("%s: %v, with the files %v", name, err, d.Paths())
		}
	}
}

func TestDamageToSharedTensorsIsFound(t *testing.T) {
	base, trained := filepath.Join(pathOf(snapshot(0)), "model.safetensors"), filepath.Join(pathOf(snapshot(7)), "trained.safetensors")
	for _, c := range []struct {
		want   string
		damage func(*memfs.Disk) error
	}{
		{"digest mismatch", func(d *memfs.Disk) error { return d.FlipBit(base, 8*10_000) }},
		{"digest mismatch", func(d *memfs.Disk) error { return d.FlipBit(trained, 8*10_000) }},
		{"trained.safetensors: cannot be combined", func(d *memfs.Disk) error { return d.FlipBit(trained, 8*8) }},
		{"use 'dlnode checkpoint tar'", func(d *memfs.Disk) error { return d.Process().RemoveAll(filepath.Dir(base)) }},
		{"missing", func(d *memfs.Disk) error { return d.Process().RemoveAll(trained) }},
	} {
		d := newDisk()
		p := d.Process()
		store := open(t, p)
		save(t, store, partlyFrozen(0))
		path := save(t, store, partlyFrozen(7)).Path
		if err := c.damage(d); err != nil {
			t.Fatal(err)
		}
		if _, err := store.Load(path); !errors.As(err, new(*checkpoint.Damage)) || !strings.Contains(err.Error(), c.want) || len(p.Held()) > 0 {
			t.Errorf("got %v, want damage with %q; open files: %v", err, c.want, p.Held())
		}
	}
}

// I10: after a power loss at any file operation, the checkpoint is there whole or not at all.
func TestASharedCheckpointIsAtomic(t *testing.T) {
	checkAtomic(t, partlyFrozen(7))
	checkAtomic(t, withBase(7))
	checkAtomic(t, indexed(7))
}

func checkAtomic(t *testing.T, snap *checkpoint.Snapshot) {
	for ops, done := 0, false; !done; ops++ {
		d := newDisk()
		save(t, open(t, d.Process()), partlyFrozen(0))
		p, left := d.Process(), ops
		store := open(t, p)
		p.Before = func(memfs.Op) error {
			if left--; left < 0 {
				return memfs.ErrKilled
			}
			return nil
		}
		_, err := store.Save(snap)
		done = err == nil
		d.PowerLoss(func(n int) int { return ops % n })
		got, skipped, err := open(t, d.Process()).Latest(fingerprint('T'))
		if err != nil || len(skipped) > 0 || done && got.Transition != 7 {
			t.Fatalf("after %d operations: %v, skipped %v", ops, err, skipped)
		}
		if err := open(t, d.Process()).Sweep(); err != nil || strings.Contains(strings.Join(d.Paths(), " "), ".tmp-") {
			t.Fatalf("after %d operations, Sweep leaves %v (%v)", ops, d.Paths(), err)
		}
	}
}
