package recipe

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/tagged"
)

// Score counts an entity as right if its type and both its ends are, as seqeval does. It joins the windows of a record, as inference does.
func (entities) Score(ctx context.Context, o Output, s Model) (*Results, error) {
	results := &Results{Baseline: "no entities", Measures: []Measure{{"entity_errors", "missed or false entities per record", Error}}, tagger: &tagger{}}
	for _, tag := range o.Label.ClassNames {
		results.tagger.types = append(results.tagger.types, tagged.TypeOf(tag))
	}
	var t Tagging
	samples := 0
	err := s.Predict(ctx, func(x, label, values []float32) {
		t.addWindow(o, x, label, values)
		samples++
		if s.Continues(samples) {
			return
		}
		t.decode()
		results.tagger.found.add(len(results.Records), t)
		given := cmp.Or(strings.Join(t.Quote(t.Given), "; "), "none")
		results.Records, t = append(results.Records, RecordResult{Input: strings.Join(t.Words, " "), Given: given}), Tagging{}
	})
	results.judgeEntities()
	return results, err
}

// A tagger holds the entities of all records for one model.
type tagger struct {
	types []string // the entity types that the model has tags for
	found entityList
}

type entityList []entity

// An entity is in the label of a record, in the model's answer, or in both.
type entity struct {
	record          int
	kind, quote     string
	expected, given bool
}

// add adds the entities of a record.
func (l *entityList) add(record int, t Tagging) {
	all := slices.Concat(t.Expected, t.Given)
	expected, given := setOf(t.Expected), setOf(t.Given)
	for i, quote := range t.Quote(all) {
		if span := all[i]; i < len(t.Expected) || !expected[span] {
			*l = append(*l, entity{record, span.Type, quote, expected[span], given[span]})
		}
	}
}

func setOf(spans []tagged.Span) map[tagged.Span]bool {
	set := make(map[tagged.Span]bool, len(spans))
	for _, span := range spans {
		set[span] = true
	}
	return set
}

// judgeEntities derives the statistics from the entities, and the values and the expected answer of each record.
func (s *Results) judgeEntities() {
	expected, wrong := make([][]string, len(s.Records)), make([]float64, len(s.Records))
	for _, e := range s.tagger.found {
		if e.expected {
			expected[e.record] = append(expected[e.record], e.quote)
		}
		wrong[e.record] += binaryValue(e.expected != e.given)
	}
	for i := range s.Records {
		r := &s.Records[i]
		r.Expected, r.Values, r.Trivial = cmp.Or(strings.Join(expected[i], "; "), "none"), []float64{wrong[i]}, []float64{float64(len(expected[i]))}
	}
	s.Statistics = s.tagger.found.statistics()
}

// reconcileEntities gives two taggers the same expected entities, although each has read only the types that it has
// tags for. A type that occurs in no record may just not be annotated, so it counts for neither tagger.
func (s *Results) reconcileEntities(base *Results) {
	own, other, n := s.tagger, base.tagger, &s.excluded
	other.spellAs(own.types)
	n.Untagged, n.BaseUntagged = own.adopt(other), other.adopt(own)
	n.Unjudged, n.BaseUnjudged = own.dropUnannotated(), other.dropUnannotated()

	surplus := make([]int, len(s.Records)) // difference in the number of expected entities; a scheme without B- tags joins adjacent entities
	for sign, t := range map[int]*tagger{1: own, -1: other} {
		for _, e := range t.found {
			surplus[e.record] += sign * int(binaryValue(e.expected))
		}
	}
	for _, r := range []*Results{s, base} {
		r.tagger.found = slices.DeleteFunc(r.tagger.found, func(e entity) bool { return surplus[e.record] != 0 })
		r.judgeEntities()
	}
	for i, difference := range surplus {
		if difference != 0 {
			s.Records[i].Values[0], base.Records[i].Values[0] = math.NaN(), math.NaN()
			n.Unequal++
		}
	}
}

// spellAs renames each of the tagger's types that differs from an element of types only in letter case.
func (t *tagger) spellAs(types []string) {
	respell := func(kind *string) {
		if i := slices.IndexFunc(types, func(other string) bool { return strings.EqualFold(other, *kind) }); i >= 0 && !slices.Contains(types, *kind) {
			*kind = types[i]
		}
	}
	for i := range t.types {
		respell(&t.types[i])
	}
	for i := range t.found {
		respell(&t.found[i].kind)
	}
}

// adopt copies the expected entities of the types that only the other tagger has tags for, and counts them as missed.
// It returns their number.
func (t *tagger) adopt(from *tagger) (n int) {
	for _, e := range from.found {
		if e.expected && slices.Contains(from.types, e.kind) && !slices.Contains(t.types, e.kind) {
			e.given = false
			t.found = append(t.found, e)
			n++
		}
	}
	return n
}

// dropUnannotated removes the predicted entities whose type is expected in no record, and returns their number.
func (t *tagger) dropUnannotated() int {
	annotated, all := map[string]bool{}, len(t.found)
	for _, e := range t.found {
		annotated[e.kind] = annotated[e.kind] || e.expected
	}
	t.found = slices.DeleteFunc(t.found, func(e entity) bool { return !annotated[e.kind] })
	return all - len(t.found)
}

// statistics returns F1, precision and recall of all entities, and then of each type if there are several.
func (l entityList) statistics() []Statistic {
	of := func(some entityList, suffix, title string) []Statistic {
		return []Statistic{
			{Name: "entity_f1" + suffix, Title: title + " F1", Of: some.shareRight(1, 1)},
			{Name: "entity_precision" + suffix, Title: title + " precision", Of: some.shareRight(0, 1)},
			{Name: "entity_recall" + suffix, Title: title + " recall", Of: some.shareRight(1, 0)},
		}
	}
	all, byType := of(l, "", "entity"), map[string]entityList{}
	for _, e := range l {
		byType[e.kind] = append(byType[e.kind], e)
	}
	if len(byType) > 1 {
		for _, kind := range slices.Sorted(maps.Keys(byType)) {
			expected := slices.DeleteFunc(slices.Clone(byType[kind]), func(e entity) bool { return !e.expected })
			all = append(all, of(byType[kind], "_"+kind, fmt.Sprintf("%s (%d):", kind, len(expected)))...)
		}
	}
	return all
}

// shareRight returns the share of the right entities among the expected and the given ones, which have weights. It is 0 if there are none.
func (l entityList) shareRight(expected, given int) func(counts []int) float64 {
	return func(counts []int) float64 {
		right, all := 0, 0
		for _, e := range l {
			switch n := counts[e.record]; {
			case e.expected && e.given:
				right += n * (expected + given)
				all += n * (expected + given)
			case e.expected:
				all += n * expected
			default:
				all += n * given
			}
		}
		return float64(right) / float64(max(1, all))
	}
}
