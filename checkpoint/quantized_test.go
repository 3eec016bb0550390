package checkpoint_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/tensorfile"
)

// withQuantized adds two frozen tensors of several chunks to a snapshot, one of them stored by columns.
func withQuantized(snap *checkpoint.Snapshot, last byte) *checkpoint.Snapshot {
	for name, dtype := range map[string]floats.Type{"columns": "Q4_K/256", "rows": "Q5_0"} {
		v := floats.Make(dtype, 256*96)
		for i := range v.Blocks.Data {
			v.Blocks.Data[i] = byte(i % 59)
		}
		v.Blocks.Data[len(v.Blocks.Data)-1] = last
		snap.Model, snap.Frozen[name] = append(snap.Model, checkpoint.Tensor{Name: name, Shape: []int{256, 96}}.With(v)), true
	}
	return snap
}

func TestQuantizedTensorsStayQuantizedAndChangeNoDigest(t *testing.T) {
	for _, snap := range []*checkpoint.Snapshot{withQuantized(indexed(7), 1), withQuantized(final(7), 1)} {
		store := open(t, newDisk().Process())
		saved, want := save(t, store, snap), checkpoint.Digest(snap.Widened())
		if err := store.Verify(saved.Path); err != nil || saved.Digest != want {
			t.Errorf("the digest differs from that of the float32 values (%v)", err)
		}
		for _, c := range []struct {
			narrow, shares bool
			known          []checkpoint.Tensor
		}{{false, false, nil}, {true, false, nil}, {true, true, snap.Model}, {false, true, snap.Model}, {true, false, withQuantized(final(7), 2).Model}} {
			store.Decoder.Narrow, store.Decoder.Known = c.narrow, c.known
			got, err := store.Load(saved.Path)
			if err != nil || checkpoint.Digest(got) != want {
				t.Fatalf("the loaded snapshot differs (%v)", err)
			}
			for _, name := range []string{"columns", "rows"} {
				before, _ := checkpoint.Find(snap.Model, name)
				after, _ := checkpoint.Find(got.Model, name)
				if bytes.Equal(after.Blocks.Data, before.Blocks.Data) != (c.narrow || c.shares) || after.Values().Same(before.Values()) != c.shares {
					t.Errorf("%s is loaded as %s with Narrow %v, or does not share memory as expected", name, after.Values().Type(), c.narrow)
				}
			}
		}
	}
}

func TestADecoderLeavesKnownBlocksThatDiffer(t *testing.T) {
	want := withQuantized(final(7), 1)
	var file bytes.Buffer
	if _, err := tensorfile.NewEncoder(want.Model).WriteTo(&file); err != nil {
		t.Fatal(err)
	}
	got, err := tensorfile.Decoder{Known: withQuantized(final(7), 2).Model}.Read(&file, int64(file.Len()))
	differs := func(x checkpoint.Tensor) bool {
		y, _ := checkpoint.Find(want.Model, x.Name)
		return !slices.Equal(x.Widened().Data, y.Widened().Data)
	}
	if err != nil || len(got) != len(want.Model) || slices.ContainsFunc(got, differs) {
		t.Errorf("the tensors differ (%v)", err)
	}
}
