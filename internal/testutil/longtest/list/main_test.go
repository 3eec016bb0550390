package main

import (
	"fmt"
	"testing"
	"testing/fstest"
)

func TestExactlyTheTestsThatUseLongtestAreListed(t *testing.T) {
	const direct = "package p; func TestDirect(t *testing.T) { longtest.Only(t) }"
	module := fstest.MapFS{}
	for name, source := range map[string]string{
		"go.mod":    "module m",
		"a_test.go": direct,
		"p/a_test.go": `package p
			var seeds = flag.Int("seeds", longtest.Or(2, 20), "")
			func (f fleet) start() { helper() }
			func helper() { longtest.Only(nil); helper() }
			func TestMain(m *testing.M) { longtest.Enabled() }`,
		"p/b_windows_test.go": `package p_test
			func TestByVariable(t *testing.T) { t.Run("", func(*testing.T) { print(*seeds) }) }
			func FuzzByMethod(f *testing.F) { fleet{}.start() }
			func TestRaced(t *testing.T) { print(longtest.Raced) }
			func TestShort(t *testing.T) { /* longtest */ }`,
		"short/a_test.go":      "package p; func TestOtherHelper(t *testing.T) { helper() }",
		"p/testdata/a_test.go": direct,
		"other/go.mod":         "module other",
		"other/a_test.go":      direct,
	} {
		module[name] = &fstest.MapFile{Data: []byte(source)}
	}
	const want = "map[.:[TestDirect] p:[FuzzByMethod TestByVariable]]"
	if got, err := longTests(module); err != nil || fmt.Sprint(got) != want {
		t.Errorf("got %v and the error %v, want %s", got, err, want)
	}
}
