package guess

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestGapsThatGiveTheTargetAwayAreALeak(t *testing.T) {
	for _, c := range []struct{ columns, note string }{
		{"x:number refund:ifYes y:class", "Column refund is filled in where y is yes"},
		{"x:number refund:unlessZero y:amount", "Column refund is missing where y is 0"},
		{"x:number refund:gaps y:class", ""},
		{"x:number refund:ifSomeYes y:class", ""},
		{"x:number refund:unlessZero y:class", ""},
	} {
		got, err := guessTable(t, c.columns, "y")
		if err != nil {
			t.Fatal(err)
		}
		notes := strings.Join(got.Notes, "\n")
		if slices.Contains(got.Ignore, "refund") != (c.note != "") || !strings.Contains(notes, c.note) {
			t.Errorf("%s: ignores %v, with the notes %q", c.columns, got.Ignore, notes)
		}
	}
}

func TestAColumnThatIsNamedForSampleWeightsHoldsThem(t *testing.T) {
	for _, c := range []struct{ columns, want, note string }{
		{"x:number kind:class sample_weight:byClass", "[kind] sample_weight []", "assumed to hold sample weights"},
		{"x:number SampleWeight:number y:class", "[y] SampleWeight []", "assumed to hold sample weights"},
		{"x:number sample_weight:gaps y:class", "[y] sample_weight []", "assumed to hold sample weights"},
		{"x:number weight:byClass y:class", "[y]  [weight]", "add sample_weight: weight to the data"},
		{"x:group weight:number y:class", "[y]  []", ""},
	} {
		task, err := guessTable(t, c.columns, "")
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprintf("%v %s %v", task.Targets, task.SampleWeight, task.Ignore)
		if notes := strings.Join(task.Notes, "\n"); got != c.want || !strings.Contains(notes, c.note) {
			t.Errorf("%s: got %s with the notes %q, want %s", c.columns, got, notes, c.want)
		}
	}
}

func init() {
	where := func(isFilled func(row int) bool) func(int) string {
		return func(row int) string { return map[bool]string{true: fmt.Sprintf("%d.25", row)}[isFilled(row)] }
	}
	values["ifYes"] = where(func(row int) bool { return row%2 == 1 })
	values["ifSomeYes"] = where(func(row int) bool { return row%4 == 1 })
	values["unlessZero"] = where(func(row int) bool { return row%3 > 0 })
	values["amount"] = func(row int) string { return fmt.Sprint(min(1, row%3) * row * row) }
	values["byClass"] = func(row int) string { return []string{"10", "1"}[row%2] }
}
