package schema

import (
	"strings"
	"testing"
)

func TestWhatLooksLikeAVerdict(t *testing.T) {
	for _, c := range []struct{ name, values, want string }{
		{"is_wrong", "true false", "is_wrong=true (or =false, if true means wrong)"},
		{"label", "entailment non-entailment", "label=entailment;"},
		{"genre", "fiction non-fiction poetry", ""},
		{"meta.page", "1 2 3", ""},
	} {
		field := &tally{Field: Field{Name: c.name, Role: Unused}}
		for value := range strings.FieldsSeq(strings.Repeat(c.values+" ", 3)) {
			field.add([]byte(value))
		}
		got := ""
		if values := field.ratings(); values != nil {
			got = Field{Name: c.name, Ratings: values}.Doubt(func(filter string) string { return filter })
		}
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
