package record

import (
	"slices"
	"testing"
)

func TestSpellingsOfAFieldAreOneInput(t *testing.T) {
	t.Parallel()
	seen := map[string]int{}
	for value, spellings := range [][]string{
		{"1.5", " 1.50", "1,5", "15e-1"}, {"15", "15.0"}, {"", "NA", "null"}, {"2024-03-04", "3/4/2024", "04.03.2024"}, {"2024-03-05"},
		{"Caf\u00e9 au lait\n", "cafe\u0301  au\r\nlait"}, {"cafe au lait"},
	} {
		for i, field := range spellings {
			form := string(AppendField(nil, []byte(field)))
			if other, known := seen[form]; known != (i > 0) || known && other != value {
				t.Errorf("%q has the form %q", field, form)
			}
			seen[form] = value
		}
	}
}

func TestEqualInputsAreNumbered(t *testing.T) {
	t.Parallel()
	const a, b Key = 7, 7 + 64<<20 // they share a bit of the sets
	keys := []Key{a, b, 0, a, 0, a}
	if repeats := Number(keys); repeats != 2 || !slices.Equal(keys, []Key{a, b, 0, a.With(1), 0, a.With(2)}) {
		t.Errorf("got %d repeats and the keys %v", repeats, keys)
	}
}
