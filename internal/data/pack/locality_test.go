package pack

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
)

func TestEachRangeIsDownloadedOnceWhileItIsInUse(t *testing.T) {
	const blockBytes, perRange, ranges = 63, 24, 10 // a range has 8 blocks
	dir := t.TempDir()
	sum := write(t, dir, Layout{Payload: 13, BlockBytes: blockBytes}, from(0, perRange*ranges))
	var starts []int
	for k := range ranges {
		starts = append(starts, k*perRange)
	}
	wanted := bounded(t, open(t, dir), sum, t.TempDir(), 9).Localize(starts, 1, perRange)
	if wanted != 10*(entryHead+blockBytes) {
		t.Errorf("a cache of 9 blocks should have %d bytes, want those of 10", wanted)
	}
	src := &counted{Source: open(t, dir)}
	r := bounded(t, src, sum, t.TempDir(), 10)
	if wanted := r.Localize(starts, 1, perRange); wanted != 0 {
		t.Errorf("a cache of 10 blocks should have %d bytes", wanted)
	}
	draw, rec := rand.New(rand.NewPCG(1, 2)), make([]byte, 21)
	for _, k := range draw.Perm(ranges) {
		src.bytes.Store(0)
		for _, i := range draw.Perm(perRange) {
			i += starts[k]
			if got, err := r.Read(i, rec); err != nil || !bytes.Equal(got, payload(uint64(i), 13)) {
				t.Fatalf("record %d: %x, %v", i, got, err)
			}
		}
		if got := src.bytes.Load(); got != perRange*21 {
			t.Errorf("range %d: %d bytes were downloaded, want %d", k, got, perRange*21)
		}
	}
	if got := src.parts.Load(); got > 4*ranges {
		t.Errorf("%d requests for %d ranges: a full cache prevents reading ahead", got, ranges)
	}
}

func TestARelayServesTheValidBlocksOfItsSource(t *testing.T) {
	dir := t.TempDir()
	sum := write(t, dir, cut, from(0, 20))
	corrupt(t, filepath.Join(dir, "00001.shard"), func(b []byte) []byte { b[len(b)-1] ^= 1; return b })
	web, _ := server(t, dir, nil)
	relay := bounded(t, web, sum, t.TempDir(), 2)
	r, rec := bounded(t, relay, sum, t.TempDir(), 7), make([]byte, 21)
	if _, err := r.Read(0, rec); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("before Relay: %v", err)
	}
	relay.Relay()
	for _, i := range []int{0, 8, 19} {
		if got, err := r.Read(i, rec); err != nil || !bytes.Equal(got, payload(uint64(i), 13)) {
			t.Errorf("record %d: %x, %v", i, got, err)
		}
	}
	name, off := shardName(1), int64(headerSize+63)
	_, err := relay.Part(t.Context(), name, off, make([]byte, 63), func(int) error { return nil })
	if err == nil || !strings.Contains(err.Error(), "00001.shard: offset 127: block 3 is corrupt") {
		t.Errorf("a corrupt block: %v", err)
	}
}
