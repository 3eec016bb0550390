package tune

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestTheManualHasEveryFieldAndMethod(t *testing.T) {
	manual, err := os.ReadFile("../docs/guides/tune.md")
	if err != nil {
		t.Fatal(err)
	}
	names := slices.Concat(methodNames(), stopNames()[1:]) // none is a default in the table
	for f := range reflect.TypeFor[settings]().Fields() {
		names = append(names, f.Tag.Get("yaml"))
	}
	for _, name := range names {
		if !strings.Contains(string(manual), "\n| `"+name+"` |") {
			t.Errorf("docs/guides/tune.md has no row for %s", name)
		}
	}
}
