package step

import (
	"context"
	"encoding/hex"
	"testing"
)

// golden has the digests of simTask for a numerics version. If one changes, increase Numerics and
// record the new digests with the new version.
var golden = struct {
	numerics   int
	trajectory string
	model      string
	state      string
}{
	2,
	"422507d1be330dd13fa9aaf2c00e6f76512a63f9c065f40756e00e35e3eca3e2",
	"9aad378e075b7cf001b54296e5303105290fc872aa1b96badcec5c9977ee5158",
	"9b6ec7f1b5c95242906bb3909ef7a0e3ca805d88bdac5d9695b618b5d3295152",
}

func TestTheNumericsVersionNamesTheseBits(t *testing.T) {
	task := simTask(t)
	fit := must(Fit(context.Background(), task, 1, nil))(t)
	if got := task.Job.Numerics; got != golden.numerics {
		t.Errorf("the task has numerics version %d, the recorded digests %d", got, golden.numerics)
	}
	for _, c := range []struct {
		what      string
		got, want string
	}{
		{"trajectory", hex.EncodeToString(task.Trajectory[:]), golden.trajectory},
		{"model", hex.EncodeToString(fit.Model[:]), golden.model},
		{"state", hex.EncodeToString(fit.State[:]), golden.state},
	} {
		if c.got != c.want {
			t.Errorf("%s\n is %s,\nwas %s under numerics version %d: if the bits have to change, increase the version", c.what, c.got, c.want, golden.numerics)
		}
	}
}

// Within watchBlocks state changes, WatchSum covers every element.
func TestWatchSumFindsChangedElements(t *testing.T) {
	task := simTask(t)
	s := task.Start()
	sums := func() (all [watchBlocks]uint64) {
		for i := range all {
			s.Transition = uint64(i)
			all[i] = WatchSum(s, Sequential)
		}
		return all
	}
	clean := sums()
	for _, v := range [][]float32{s.params, s.slots[0], s.slots[1]} {
		for _, at := range []int{0, len(v) / 3, len(v) - 1} {
			old := v[at]
			v[at] += 1e-30
			if v[at] == old {
				v[at] = -old + 1e-38
			}
			if sums() == clean {
				t.Errorf("WatchSum misses a change of element %d of %d", at, len(v))
			}
			v[at] = old
		}
	}
	s.GradExps[0]++
	if sums() == clean {
		t.Error("WatchSum misses a changed exponent")
	}
}
