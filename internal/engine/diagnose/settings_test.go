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

// addFields appends the fields of a section, and those of the sections within it, as SECTION.NAME.
func addFields(all []string, section string, of reflect.Type) []string {
	for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice {
		of = of.Elem()
	}
	if of.Kind() != reflect.Struct {
		return all
	}
	for _, f := range reflect.VisibleFields(of) {
		name, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		if name == "" || name == "-" {
			continue
		}
		all = append(all, section+"."+name)
		if section == "job" {
			all = addFields(all, name, f.Type)
		} else {
			all = addFields(all, section, f.Type)
		}
	}
	return all
}

// fieldsByOwner returns the fields of the job itself, and those of each kind of data, layer and optimizer.
func fieldsByOwner() map[string][]string {
	owners := map[string][]string{"job": addFields(nil, "job", reflect.TypeFor[job.Job]())}
	r := job.Standard()
	for section, kinds := range map[string]job.Family{"data": r.Datasets, "model": r.Layers, "optimizer": r.Optimizers} {
		for _, kind := range kinds.Kinds() {
			spec, _ := kinds.New(kind)
			owners[section+" "+kind] = addFields(nil, section, reflect.TypeOf(spec))
		}
	}
	return owners
}

// A condition in settings.txt is stated for a name, so it also claims to hold for each kind that reuses the name.
// testdata/fields.txt lists the fields of each kind for which that has been checked.
func TestTheConditionsWereCheckedForTheFieldsOfEachKind(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/fields.txt")
	if err != nil {
		t.Fatal(err)
	}
	checked := map[string]bool{}
	_, list, _ := strings.Cut(string(text), "\n\n")
	for line := range strings.Lines(list) {
		owner, names, _ := strings.Cut(line, ":")
		for name := range strings.FieldsSeq(names) {
			checked[owner+": "+name] = true
		}
	}
	present := map[string]bool{}
	for owner, fields := range fieldsByOwner() {
		if owner == "job" {
			continue // its names belong to no other section
		}
		for _, field := range fields {
			_, name, _ := strings.Cut(field, ".")
			present[owner+": "+name] = true
		}
	}
	for _, field := range slices.Sorted(maps.Keys(present)) {
		if !checked[field] {
			t.Errorf("%s is new: check its condition in testdata/settings.txt, and add it to testdata/fields.txt", field)
		}
	}
	for _, field := range slices.Sorted(maps.Keys(checked)) {
		if !present[field] {
			t.Errorf("%s does not exist: remove it from testdata/fields.txt", field)
		}
	}
}

func TestEveryFieldOfAJobHasACondition(t *testing.T) {
	t.Parallel()
	fields := map[string]bool{}
	for _, owned := range fieldsByOwner() {
		for _, name := range owned {
			fields[name] = true
		}
	}
	for _, c := range readConditions(t) {
		for _, name := range c.fields {
			if !fields[name] {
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
