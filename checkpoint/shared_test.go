package checkpoint_test

import (
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/memfs"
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

func isShared(d *memfs.Disk, s *checkpoint.Snapshot) bool {
	has := func(name string) bool { return slices.Contains(d.Paths(), filepath.Join(pathOf(s), name)) }
	return has("trained.safetensors") && !has("model.safetensors")
}

func TestACheckpointThatSharesTensorsReadsAsAWholeOne(t *testing.T) {
	d := memfs.NewDisk()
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

	copied := memfs.NewDisk()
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
		d := memfs.NewDisk()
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
		{"combining trained.safetensors", func(d *memfs.Disk) error { return d.FlipBit(trained, 8*10) }},
		{"use 'dlnode checkpoint tar'", func(d *memfs.Disk) error { return d.Process().RemoveAll(filepath.Dir(base)) }},
		{"missing", func(d *memfs.Disk) error { return d.Process().RemoveAll(trained) }},
	} {
		d := memfs.NewDisk()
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
	for ops, done := 0, false; !done; ops++ {
		d := memfs.NewDisk()
		save(t, open(t, d.Process()), partlyFrozen(0))
		p, left := d.Process(), ops
		store := open(t, p)
		p.Before = func(memfs.Op) error {
			if left--; left < 0 {
				return memfs.ErrKilled
			}
			return nil
		}
		_, err := store.Save(partlyFrozen(7))
		done = err == nil
		d.PowerLoss(func(n int) int { return ops % n })
		got, skipped, err := open(t, d.Process()).Latest(fingerprint('T'))
		if err != nil || len(skipped) > 0 || done && got.Transition != 7 {
			t.Fatalf("after %d operations: %v, skipped %v", ops, err, skipped)
		}
	}
}
