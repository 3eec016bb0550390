package ledger

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/data/record"
)

func TestSpansTellTrainedRowsFromThoseThatTheyCannotKnow(t *testing.T) {
	t.Parallel()
	spans := func(first, content record.Key, where string) []record.Span {
		return []record.Span{{First: first, Len: 3, Held: 1, Content: content, Where: where}}
	}
	rows := record.List{Scheme: record.Positions, Where: "a=1"}
	rows.Keys, rows.Contents = []record.Key{100, 101, 102}, []record.Key{7, 7, 7}
	same, equalFooter, other := spans(100, 7, ""), spans(100, 8, ""), spans(97, 7, "")
	for name, c := range map[string]struct {
		own, inherited     []record.Span
		trained, uncertain int
	}{
		"the same part":            {same, nil, 2, 0},
		"another part":             {other, nil, 0, 3},
		"an equal footer":          {equalFooter, nil, 0, 3},
		"both of equal footers":    {slices.Concat(same, equalFooter), nil, 2, 0},
		"a ledger without content": {spans(100, 0, ""), nil, 2, 0},
		"the same where":           {spans(100, 7, "a=1"), nil, 2, 0},
		"another where":            {spans(100, 7, "a=2"), nil, 0, 2},
		"after the same part":      {same, same, 2, 0},
		"after another part":       {same, other, 2, 1},
	} {
		l := &Ledger{Spans: c.own, InheritedSpans: c.inherited}
		trained, uncertain := len(l.Trained(rows)), l.Uncertain(rows)
		if trained != c.trained || uncertain != c.uncertain {
			t.Errorf("%s: %d trained and %d uncertain, want %d and %d", name, trained, uncertain, c.trained, c.uncertain)
		}
	}
}

func TestPositionsAndKeysOfInputsDoNotCoverEachOther(t *testing.T) {
	t.Parallel()
	inPlace := Ledger{Schemes: []record.Scheme{record.Positions}, Spans: []record.Span{{First: 1, Len: 3}}}
	whole := Ledger{Schemes: []record.Scheme{"table: x"}, Train: []record.Key{9}}
	for _, pair := range [][2]Ledger{{inPlace, whole}, {whole, inPlace}} {
		earlier, later := &pair[0], &pair[1]
		later.Inherit(earlier)
		if scheme := later.Schemes[0]; earlier.Covers(scheme) || later.Covers(scheme) {
			t.Errorf("%q is said to cover %q", earlier.Schemes[0], scheme)
		}
	}
}
