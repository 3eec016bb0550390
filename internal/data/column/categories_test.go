package column

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSpellingsOfACategoryAreMerged(t *testing.T) {
	names := map[string]*Tally{}
	for name, n := range map[string]int{"<=50K": 9, "<=50K.": 4, ">50K": 5, "Sa\u0303o  Paulo": 1, "São Paulo": 3, "são paulo": 2, "A": 1, "a": 1, ".": 1, "hEd": 9, "hed": 8, "MacNeil": 9, "Macneil": 1} {
		names[name] = &Tally{N: n}
	}
	same, merged := MergeNames(names, true)
	want := []Merged{{"<=50K", "<=50K."}, {"MacNeil", "Macneil"}, {"São Paulo", "são paulo", "Sa\u0303o  Paulo"}}
	if diff := cmp.Diff(want, merged); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(map[string]string{"<=50K.": "<=50K", "Macneil": "MacNeil", "são paulo": "São Paulo", "Sa\u0303o  Paulo": "São Paulo"}, same); diff != "" {
		t.Error(diff)
	}
}

func TestSpellingsOfNumbersAndBooleansAreMerged(t *testing.T) {
	for _, c := range []struct{ names, want []string }{
		{[]string{"1", "1.0", "2.00", "2", "10"}, []string{"1.0=1", "2.00=2"}},
		{[]string{"True", "1", "False", "0", "no"}, []string{"False=0", "True=1", "no=0"}},
		{[]string{"1", "0"}, nil},
		{[]string{"1.5", "1", "15"}, nil},
		{[]string{"1", "1,000", "10"}, nil},
		{[]string{"F", "N", "T"}, nil},
		{[]string{"yes", "no", "maybe", "1"}, nil},
	} {
		names := map[string]*Tally{}
		for _, name := range c.names {
			names[name] = &Tally{N: 1}
		}
		same, _ := MergeNames(names, true)
		var got []string
		for name, usual := range same {
			got = append(got, name+"="+usual)
		}
		slices.Sort(got)
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%q: %s", c.names, diff)
		}
	}
}
