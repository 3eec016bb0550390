package columnar

import (
	"bytes"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// fieldsOf draws fields around the lengths at which keys and slots change their form.
func fieldsOf(t *rapid.T) [][]byte {
	field := rapid.SliceOfN(rapid.SampledFrom([]byte{0, 5, 8, 'a'}), 0, 18)
	return rapid.SliceOfN(rapid.SampledFrom(rapid.SliceOfN(field, 1, 30).Draw(t, "values")), 1, 200).Draw(t, "fields")
}

func wantFields(t *rapid.T, c *Column, want [][]byte) {
	var m Mapped
	m.Fill(c, func(dst, value []byte) []byte { return append(dst, value...) })
	counted := 0
	for k, o := range c.Occurrences(nil) {
		counted += int(o.Count)
		if o.Count > 0 && int(o.First) != slices.Index(c.Index, uint16(k)) {
			t.Fatalf("value %d first occurs in row %d of %v", k, o.First, c.Index)
		}
	}
	if counted != len(want) {
		t.Fatalf("%d rows, want %d", counted, len(want))
	}
	for i, field := range want {
		twice := AppendRow(nil, []Mapped{m, m}, i)
		if !bytes.Equal(c.Field(i), field) || !bytes.Equal(twice, slices.Concat(field, field)) {
			t.Fatalf("row %d is %q, and twice %q; want %q", i, c.Field(i), twice, field)
		}
	}
}

func TestEqualFieldsAreInternedAsOneValue(t *testing.T) {
	t.Parallel()
	var in Interner
	var c Column
	rapid.Check(t, func(t *rapid.T) {
		fields, distinct := fieldsOf(t), map[string]bool{}
		in.Reset(&c, len(fields))
		for _, field := range fields {
			in.Add(field)
			distinct[string(field)] = true
		}
		wantFields(t, &c, fields)
		if c.NumValues() != len(distinct) {
			t.Errorf("%d values, want %d", c.NumValues(), len(distinct))
		}
	})
}

func TestAnyRowsOfAChunkAreGathered(t *testing.T) {
	t.Parallel()
	var g Gatherer
	var c Column
	rapid.Check(t, func(t *rapid.T) {
		const first = 1000
		var b Builder
		var rows []int
		var want [][]byte
		b.Reset()
		numbers := map[string]uint16{}
		for i, field := range fieldsOf(t) {
			if _, known := numbers[string(field)]; !known {
				k, err := b.AddValue(field)
				if err != nil {
					t.Fatal(err)
				}
				numbers[string(field)] = k
			}
			b.AddRows(numbers[string(field)])
			if rapid.Bool().Draw(t, "selected") {
				rows, want = append(rows, first+i), append(want, field)
			}
		}
		g.Select(rows, first)
		g.Gather(&c, &b.Chunk)
		wantFields(t, &c, want)
	})
}

func TestOnlyAnIndexWithAllValuesInOrderIsKept(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		index []uint16
		want  bool
	}{
		{[]uint16{0, 1, 0, 2}, true}, {[]uint16{0, 2, 1}, false}, {[]uint16{0, 1, 1}, false}, {[]uint16{1, 2, 0}, false},
	} {
		if got := usesAllInOrder(c.index, 3); got != c.want {
			t.Errorf("%v: got %v", c.index, got)
		}
	}
}
