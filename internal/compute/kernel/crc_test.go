package kernel

import (
	"encoding/binary"
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

// The checksum is the one of the standard library, whatever the length and wherever
// in memory it begins.
func TestCRC32CIsThatOfTheStandardLibrary(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	b := make([]byte, 3*foldPiece)
	for i := range b {
		b[i] = byte(random.Uint32())
	}
	each(t, func(t *testing.T) {
		compare := func(p []byte) {
			t.Helper()
			before := random.Uint32() & -uint32(len(p)&1) // 0 half of the time
			if got, far, want := CRC32C(before, p), CRC32CFar(before, p), crc32.Update(before, castagnoli, p); got != want || far != want {
				t.Fatalf("%d bytes after %08x: %08x and %08x, want %08x", len(p), before, got, far, want)
			}
		}
		for n := range 3 * minFold {
			compare(b[n%7 : n%7+n])
		}
		for range 200 {
			lo := random.IntN(len(b))
			compare(b[lo : lo+random.IntN(len(b)-lo+1)])
		}
		compare(b)
		clear(b)
		compare(b)
	})
}

func TestRowsHaveTheChecksumsOfTheStandardLibrary(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(37)
		for _, width := range []int{1, 2, 3, 16, 17, 35, 127, 128, 300} {
			for _, count := range []int{0, 1, 300} {
				rows, got := src.normal(count*width), make([]uint32, count)
				RowChecksums(got, rows, width)
				for i := range got {
					b, err := binary.Append(nil, binary.NativeEndian, rows[i*width:][:width])
					must(t, err)
					if want := crc32.Checksum(b, castagnoli); got[i] != want {
						t.Fatalf("row %d of width %d has the checksum %08x, want %08x", i, width, got[i], want)
					}
				}
			}
		}
	})
}

func BenchmarkCRC32C(b *testing.B) {
	p := make([]byte, 1<<17)
	b.Run("own", func(b *testing.B) {
		b.SetBytes(int64(len(p)))
		for b.Loop() {
			CRC32C(0, p)
		}
	})
	b.Run("library", func(b *testing.B) {
		b.SetBytes(int64(len(p)))
		for b.Loop() {
			crc32.Checksum(p, castagnoli)
		}
	})
}
