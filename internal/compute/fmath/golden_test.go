package fmath

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math"
	"testing"
)

// golden is the SHA-256 of the results below. It changes only with a definition,
// and then every trajectory changes too: raise the program's numerics version
// with it.
const golden = "f797fd021f19084043f5823185df68fc5124380cdb0378fbd7ab83c0b7ef2260"

func TestResultsAreTheRecordedOnes(t *testing.T) {
	src, h := source(2026), sha256.New()
	put := func(x ...float64) {
		for _, e := range x {
			h.Write(binary.LittleEndian.AppendUint64(nil, math.Float64bits(e)))
		}
	}
	for range 5000 {
		x, y := src.between(-30, 30), src.between(0, 5)
		put(x, y, Exp(x), Log(y), Pow(y, x), Sin(x), Cos(x), Sin(1e5*y))
		a, b, c := float32(x), float32(y), float32(src.between(-150, 150))
		put(float64(FMA32(a, b, c)), float64(FMA32(a*0x1p-70, b*0x1p-60, c*0x1p-130)))
	}
	if got := hex.EncodeToString(h.Sum(nil)); got != golden {
		t.Errorf("the results' SHA-256 is %s, recorded is %s", got, golden)
	}
}
