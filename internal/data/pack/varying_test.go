package pack

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"
)

func TestRecordsOfVaryingLengthAreReadFromEveryStore(t *testing.T) {
	t.Parallel()
	const seed = 1
	t.Log("seed", seed)
	random, layout, dir := rand.New(rand.NewPCG(seed, 0)), cut, t.TempDir()
	layout.Varying = true
	w, err := Create(dir, layout)
	if err != nil {
		t.Fatal(err)
	}
	want := make([][]byte, 50)
	for i := range want {
		want[i] = payload(uint64(i), random.IntN(layout.Payload+1))
		err = errors.Join(err, w.Add(uint64(i), want[i]))
	}
	sum, unfinished := w.Finish([]byte("{}"))
	if err := errors.Join(err, unfinished); err != nil {
		t.Fatal(err)
	}
	local := open(t, dir)
	copied, err := OpenFrom(t.Context(), local, sum, Keep{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer copied.Close()
	for k, r := range []*Reader{local, copied, bounded(t, copied, sum, t.TempDir(), 4)} {
		check := func(i int, got []byte) error {
			if !bytes.Equal(got, want[i]) || r.PayloadLen(i) != len(got) {
				t.Errorf("reader %d: record %d is %x, want %x", k, i, got, want[i])
			}
			return nil
		}
		for _, i := range random.Perm(len(want)) {
			r.Prefetch(i)
			got, err := r.Read(i, make([]byte, r.RecordLen()))
			if err := errors.Join(err, check(i, got)); err != nil {
				t.Fatal(err)
			}
		}
		if err := errors.Join(r.Each(t.Context(), 1, len(want), check), r.Verify(t.Context(), nil)); err != nil {
			t.Error(err)
		}
	}
}

func TestALengthAboveTheMaximumIsRejected(t *testing.T) {
	t.Parallel()
	x := Index{Records: 1, Record: idSize + 3}
	if err := x.setLengths([]byte{4, 0, 0, 0}); err == nil {
		t.Error("a payload of 4 bytes is accepted")
	}
}
