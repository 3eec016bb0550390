package guess

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/table"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

func TestOnlyUnrelatedTextsAndIDsAreIgnored(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	type row struct {
		a, b, word int
		x, noise   float64
	}
	sign := func(id int) float64 { return float64(id%2*2 - 1) }
	for _, c := range []struct {
		name, ids, ignored string
		target             func(r row) any
	}{
		{"no effect", "", "a b text", func(r row) any { return r.x + r.noise }},
		{"a rare class", "", "a b text", func(r row) any { return r.x+r.noise > 2.5 }},
		{"a given ID", "b", "a text", func(r row) any { return r.x + r.noise }},
		{"a strong ID", "", "b text", func(r row) any { return 5*sign(r.a) + r.noise }},
		{"an ID behind a stronger number", "", "b text", func(r row) any { return 15*r.x + sign(r.a) + r.noise }},
		{"an ID behind a stronger ID", "", "text", func(r row) any { return float64(r.a) + 2*sign(r.b) + r.noise }},
		{"a slope for each ID", "", "a text", func(r row) any { return sign(r.b)*r.x + r.noise }},
		{"two IDs only together", "", "text", func(r row) any { return sign(r.a)*sign(r.b) + r.noise/2 }},
		{"many words", "", "a b", func(r row) any { return sign(r.word) + r.noise }},
		{"a few words", "", "a b", func(r row) any { return r.word < 3 || r.noise > 2 }},
		{"the middle class", "", "b text", func(r row) any {
			return fmt.Sprint("c", 1+float64(r.a%2)*math.Copysign(1, r.noise))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			const seed = 1
			t.Log("seed", seed)
			random := rand.New(rand.NewPCG(seed, 0))
			lines := []string{"a,b,text,x,y"}
			for _, pair := range random.Perm(150 * 150)[:3000] { // no pair repeats
				r := row{pair / 150, pair % 150, random.IntN(300), random.NormFloat64(), random.NormFloat64()}
				text := fmt.Sprintf("first%d last%d", r.word, random.IntN(300))
				lines = append(lines, fmt.Sprintf("a%d,b%d,%s,%.4f,%v", r.a, r.b, text, r.x, c.target(r)))
			}
			file := strings.NewReader(strings.Join(lines, "\n"))
			rows, err := table.Read(t.Context(), file, "a.csv", t.TempDir(), table.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer rows.Close() // only read from
			got, err := Table(t.Context(), source.Of(rows), "a.csv", Known{Header: true, IDs: c.ids})
			if err != nil {
				t.Fatal(err)
			}
			columns := len(got.Ignore) + len(got.IDs) + len(got.Texts)
			if !slices.Equal(got.Ignore, strings.Fields(c.ignored)) || columns != 3 {
				t.Errorf("ignored %v, and kept %v and %v; want %s ignored", got.Ignore, got.IDs, got.Texts, c.ignored)
			}
		})
	}
}
