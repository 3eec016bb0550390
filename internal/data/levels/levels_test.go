package levels

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

const pixels = 224 * 224

// valuesOf returns the bytes of a photo with three channels.
func valuesOf(value func(r *rand.Rand, i int) float32) (data []byte) {
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 3 * pixels {
		data = binary.LittleEndian.AppendUint32(data, math.Float32bits(value(r, i)))
	}
	return data
}

func normalized(r *rand.Rand, channel int) float32 {
	return (float32(r.IntN(256))/255 - 0.4 - float32(channel)/25) / 0.229
}

var kinds = []struct {
	name      string
	value     func(r *rand.Rand, i int) float32
	mostBytes float64 // per value
}{
	{"scaled", func(r *rand.Rand, _ int) float32 { return normalized(r, 0) }, 1.01},
	{"channels_last", func(r *rand.Rand, i int) float32 { return normalized(r, i%3) }, 1.03},
	{"channels_first", func(r *rand.Rand, i int) float32 { return normalized(r, i/pixels) }, 1.03},
	{"special", func(r *rand.Rand, _ int) float32 { return math.Float32frombits(r.Uint32() & 0xff800001) }, 4.001},
	{"zeros_and_nans", func(r *rand.Rand, _ int) float32 {
		return math.Float32frombits([]uint32{0, 1 << 31, 0x7fc00000, 0x7fc00001}[r.IntN(4)])
	}, 1.001},
	{"interpolated", func(r *rand.Rand, _ int) float32 { return r.Float32() }, 4.001},
}

func roundTrip(t *testing.T, data []byte) (packedBytes int) {
	t.Helper()
	packed, got := append(new(Packer).Append(nil, data), "rest"...), make([]byte, len(data))
	if rest, err := Unpack(got, packed); err != nil || string(rest) != "rest" || !bytes.Equal(got, data) {
		t.Fatalf("%d bytes have changed, or %d follow them: %v", len(data), len(rest), err)
	}
	return len(packed) - len("rest")
}

func TestFewLevelsTakeAByteEachAndKeepTheirBits(t *testing.T) {
	t.Parallel()
	for _, k := range kinds {
		data := valuesOf(k.value)
		if got := float64(roundTrip(t, data)) / (3 * pixels); got > k.mostBytes {
			t.Errorf("%s: a value takes %.3f bytes, want at most %v", k.name, got, k.mostBytes)
		}
		for _, length := range []int{0, 1, 15, 16, 17, 4099} {
			roundTrip(t, data[1:][:length])
		}
	}
}

func TestTruncatedValuesAreRejected(t *testing.T) {
	t.Parallel()
	data := append(make([]byte, 40), 1, 2, 3)
	packed := new(Packer).Append(nil, data)
	for length := range packed {
		if _, err := Unpack(data, packed[:length]); err == nil {
			t.Errorf("the first %d of %d bytes were accepted", length, len(packed))
		}
	}
}

func FuzzLevels(f *testing.F) {
	f.Add(new(Packer).Append(nil, make([]byte, 64)))
	fuzz.Run(f, func(t *testing.T, data []byte) {
		roundTrip(t, data)
		_, _ = Unpack(make([]byte, 64), data) // it must not panic
	})
}

func BenchmarkPack(b *testing.B) {
	for _, k := range kinds {
		data, p := valuesOf(k.value), new(Packer)
		packed := p.Append(nil, data)
		b.Run(k.name, func(b *testing.B) {
			b.SetBytes(int64(len(data)))
			for b.Loop() {
				p.Append(packed[:0], data)
			}
		})
	}
}
