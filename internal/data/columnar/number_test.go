package columnar

import (
	"flag"
	"math"
	"strconv"
	"testing"

	"pgregory.net/rapid"
)

var floatStride = flag.Uint("float-stride", 40009, "test Widen on every so many float32 values; 1 takes minutes")

func TestAWidenedFloatIsItsParsedText(t *testing.T) {
	t.Parallel()
	var text []byte
	check := func(bits uint32) {
		v := float64(math.Float32frombits(bits))
		got := [2]float64{v, -v}
		Widen(got[:])
		text = strconv.AppendFloat(text[:0], v, 'e', -1, 32)
		want, err := strconv.ParseFloat(string(text), 64)
		if err != nil || got != [2]float64{want, -want} || !math.Signbit(got[1]) {
			t.Fatalf("±%s: got %v, %v", text, got, err)
		}
	}
	const infinity = 0xff << 23
	for bits := uint32(0); bits < infinity; bits += uint32(*floatStride) {
		check(bits)
	}
	for power := uint32(1 << 23); power <= infinity; power += 1 << 23 {
		for shift := range 23 { // short significands cause ties
			check(power - 1<<shift)
			check(power - 1<<23 + 1<<shift)
		}
		check(power)
	}
}

func TestNumbersAreReadAsTheirText(t *testing.T) {
	t.Parallel()
	numbers := []float64{math.NaN(), math.Copysign(0, -1), 17, 1.234, 0.1, 1 << 53, 1 << 62, 1e-300}
	texts := []string{"", "-0", "17", "1.2340", "0.1", "9007199254740992", "4611686018427388000", "1e-300"}
	var g Gatherer
	var c Column
	rapid.Check(t, func(t *rapid.T) {
		var b Builder
		b.Reset()
		asText := rapid.IntRange(-len(texts), len(texts)).Draw(t, "the value that is added as text")
		for k, v := range numbers {
			if k != asText {
				b.AddNumbers(v)
			} else if _, err := b.AddValue([]byte(texts[k])); err != nil {
				t.Fatal(err)
			}
		}
		index := rapid.SliceOfN(rapid.Uint16Max(uint16(len(texts)-1)), 20, 80).Draw(t, "index")
		b.AddRows(index...)
		var kept, rows []int
		var want [][]byte
		for row, step := 0, rapid.IntRange(1, 9).Draw(t, "step"); row < len(index); row += step {
			kept, rows, want = append(kept, row), append(rows, len(rows)), append(want, []byte(texts[index[row]]))
		}
		if b.Keep(kept); b.NumValues() > len(kept) {
			t.Errorf("%d rows keep %d values", len(kept), b.NumValues())
		}
		g.Select(rows, 0)
		g.Gather(&c, &b.Chunk)
		wantFields(t, &c, want)
		for i, field := range want {
			row := BlocksOf([]*Builder{&b, &b})[0].Row(i, nil)
			for _, got := range append(row, b.Field(i)) {
				if string(got) != string(field) {
					t.Errorf("row %d is %q, want %q", i, got, field)
				}
			}
		}
	})
}
