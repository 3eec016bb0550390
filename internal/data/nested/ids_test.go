package nested

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

func TestListsOfIDsAreReadInEachNotation(t *testing.T) {
	t.Parallel()
	for want, values := range map[string][]string{
		`[]`:             {`[]`, ` [ ] `, `[null]`, `['', None]`, `[nan <NA>]`},
		`["17" "-4"]`:    {`[17,-4]`, "[17\n -4]", `["17", null, " -4 "]`, `[np.int64(17), np.int64(-4)]`},
		`["a, b" "]"]`:   {`["a, b","]"]`, `['a, b' ']']`, `[np.str_('a, b'), ']']`},
		`["it's \"ö\""]`: {`["it's \"\u00f6\""]`, `['it\'s "\xf6"']`},
		`["null" "😀"]`:   {`["null", "\ud83d\ude00"]`, `['null', '\U0001f600']`},
	} {
		for _, value := range values {
			if ids, ok := AppendIDs(nil, []byte(value)); !ok || fmt.Sprintf("%q", ids) != want {
				t.Errorf("%s: got %q and %v, want %s", value, ids, ok, want)
			}
		}
	}
}

func TestOtherValuesAreNoListsOfIDs(t *testing.T) {
	t.Parallel()
	for _, value := range []string{
		``, `17`, `a|b`, `[1, 2`, `["a]`, `["a\"]`, `[[1], [2]]`, `[{"a": 1}]`, `[true]`, `[deleted]`, `[1 2 ... 8 9]`,
	} {
		if ids, ok := AppendIDs(nil, []byte(value)); ok {
			t.Errorf("%s has the IDs %q", value, ids)
		}
	}
}

// FuzzAppendIDs checks that any value is parsed or rejected, and that any string survives a JSON array.
func FuzzAppendIDs(f *testing.F) {
	f.Add([]byte(`['a\'', np.int64(1)]`))
	fuzz.Run(f, func(t *testing.T, value []byte) {
		AppendIDs(nil, value)
		list, err := json.Marshal([]string{string(value)})
		if err != nil {
			t.Fatal(err)
		}
		ids, ok := AppendIDs(nil, list)
		var got strings.Builder
		for _, id := range ids {
			got.Write(id)
		}
		if !ok || len(ids) > 1 || utf8.Valid(value) && got.String() != string(column.Trim(value)) {
			t.Errorf("%s has the IDs %q", list, ids)
		}
	})
}
