package diagnose_test

import (
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/job"
)

// A condition is a paragraph of testdata/settings.txt.
type condition struct {
	fields   []string
	examples []string
}

func readConditions(t *testing.T) (all []condition) {
	text, err := os.ReadFile("testdata/settings.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, paragraph := range strings.Split(strings.TrimSpace(string(text)), "\n\n")[1:] {
		var c condition
		for _, line := range strings.Split(paragraph, "\n")[1:] {
			if example, ok := strings.CutPrefix(line, "> "); ok {
				c.examples = append(c.examples, example)
				continue
			}
			section, names, _ := strings.Cut(strings.TrimSpace(line), ": ")
			for name := range strings.FieldsSeq(names) {
				c.fields = append(c.fields, section+"."+name)
			}
		}
		all = append(all, c)
	}
	return all
}

// addFields counts the fields of a section, and those of the sections within it.
func addFields(all map[string]int, section string, of reflect.Type) {
	for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice {
		of = of.Elem()
	}
	if of.Kind() != reflect.Struct {
		return
	}
	for _, f := range reflect.VisibleFields(of) {
		name, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		if name == "" || name == "-" {
			continue
		}
		all[section+"."+name]++
		if section == "job" {
			addFields(all, name, f.Type)
		} else {
			addFields(all, section, f.Type)
		}
	}
}

func TestEveryFieldOfAJobHasACondition(t *testing.T) {
	t.Parallel()
	fields, r := map[string]int{}, job.Standard()
	addFields(fields, "job", reflect.TypeFor[job.Job]())
	for section, kinds := range map[string]job.Family{"data": r.Datasets, "model": r.Layers, "optimizer": r.Optimizers} {
		for _, kind := range kinds.Kinds() {
			spec, _ := kinds.New(kind)
			addFields(fields, section, reflect.TypeOf(spec))
		}
	}
	const reviewed = 552 // uses of a name beyond its first, by other kinds of layers, data or optimizers
	reused := 0
	for _, n := range fields {
		reused += n - 1
	}
	if reused != reviewed {
		t.Errorf("names are reused %d times, not %d: check that their conditions hold for the new fields, and update the number", reused, reviewed)
	}
	for _, c := range readConditions(t) {
		for _, name := range c.fields {
			if fields[name] == 0 {
				t.Errorf("%s is not a field, or is listed twice", name)
			}
			delete(fields, name)
		}
	}
	if len(fields) > 0 {
		t.Errorf("testdata/settings.txt does not say when these fields have an effect: %v", slices.Sorted(maps.Keys(fields)))
	}
}

func TestSettingsWithoutEffectAreNamed(t *testing.T) {
	t.Parallel()
	for _, c := range readConditions(t) {
		for _, example := range c.examples {
			settings, want, _ := strings.Cut(example, " => ")
			lines := strings.Split(settings, " | ")
			for usual := range strings.Lines(raw + sigmoid + "validation: 0.2\nbatch: 4\nepochs: 5") {
				key, _, _ := strings.Cut(usual, " ")
				if !slices.ContainsFunc(lines, func(l string) bool { return strings.HasPrefix(l, key) }) {
					lines = append(lines, usual)
				}
			}
			got := textsOf(diagnose.Causes(t.Context(), &taskOf(t, rare, strings.Join(lines, "\n")).Task))
			if want == "" && got != nil || want != "" && (len(got) != 1 || !strings.Contains(got[0], want)) {
				t.Errorf("%s: got %q", example, got)
			}
		}
	}
}
