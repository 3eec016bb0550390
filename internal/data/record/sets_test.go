package record

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestAmongFindsExactlyTheSharedKeys(t *testing.T) {
	t.Parallel()
	keys := rapid.SliceOfN(rapid.Map(rapid.Uint64Range(0, 3000), func(n uint64) Key { return Key(n) }), 0, 500)
	rapid.Check(t, func(t *rapid.T) {
		own, first, second := keys.Draw(t, "own"), keys.Draw(t, "first"), keys.Draw(t, "second")
		want := map[Key]bool{}
		for _, k := range own {
			if slices.Contains(first, k) || slices.Contains(second, k) {
				want[k] = true
			}
		}
		if got := Among(own, first, second); !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestBucketsSortAnyNumbers(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		numbers := rapid.SliceOfN(rapid.Uint64(), 0, 300).Draw(t, "numbers")
		if got, want := sortRandom(numbers), slices.Sorted(slices.Values(numbers)); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
