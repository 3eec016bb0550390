package parts

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/data/record"
)

func TestFewOfManySampledRowGroupsRepresentATable(t *testing.T) {
	t.Parallel()
	part := Part{Rows: slices.Repeat([]int{100_000}, 80), Sampled: map[int]record.Key{}}
	for number := 0; number < 80; number += 10 {
		part.Sampled[number] = 1
	}
	for version, want := range map[int][]int{10: {0, 10, 20, 30, 40, 50, 60, 70}, 11: {10, 30, 50, 70}} {
		b := &Binding{Parts: []Part{part}}
		s := &Set{Binding: b, groups: b.groups()}
		s.coding.Options.Numerics = version
		var got []int
		for group, represents := range s.representativeGroups() {
			if represents {
				got = append(got, group)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("numerics %d: row groups %v, want %v", version, got, want)
		}
	}
}

func TestRepresentativesAreSelectedRowsHoweverRare(t *testing.T) {
	t.Parallel()
	c := logConfig(t)
	c.Splits, c.Coding.Where = Splits{}, "n=333"
	s, _ := newSet(t, c)
	some, err := s.Train.all().Representatives(t.Context(), []int{0, 1})
	if err != nil || len(some) != 1 {
		t.Fatalf("got %v, %v; want one sample", some, err)
	}
	must(t, checkSample(t.Context(), s.Train, some[0]))
}
