package release

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"iter"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

const module = "github.com/dlnode/dlnode/"

var record = flag.String("record", "", "record the exported names of this checkout as those of the release with this `commit`")

func TestExportedNamesOfReleasesRemain(t *testing.T) {
	longtest.Only(t)
	packages, err := load("../../..")
	if err != nil {
		t.Fatal(err)
	}
	now, releases := describe(packages), readReleases(t)
	if *record != "" {
		file := fmt.Sprintf("testdata/%02d-%s.api", len(releases)+1, *record)
		if err := os.WriteFile(file, now.diff(releases[len(releases)-1].api), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Run("added", func(t *testing.T) {
		released := api{}
		for _, r := range releases {
			maps.Copy(released, r.api)
		}
		for _, b := range unlisted(released, now, packages, readNames(t, addedFile)) {
			t.Error(b)
		}
	})
	for _, r := range releases {
		t.Run(r.commit, func(t *testing.T) {
			for _, b := range breaks(r.api, now, packages, r.exceptions) {
				t.Error(b)
			}
		})
	}
}

// A release is the API of a released commit, with the names that users were never promised.
type release struct {
	commit     string
	api        api
	exceptions []string
}

// readReleases returns the releases in testdata, the oldest first.
func readReleases(t *testing.T) (releases []release) {
	files, err := filepath.Glob("testdata/*-*.api")
	if err != nil || len(files) == 0 {
		t.Fatalf("no released API in testdata (%v)", err)
	}
	previous := api{}
	for _, file := range files {
		diff, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		r := release{exceptions: readNames(t, "testdata/exceptions.txt")}
		_, r.commit, _ = strings.Cut(strings.TrimSuffix(file, ".api"), "-")
		if r.api, err = previous.patched(diff); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		further := "testdata/exceptions-" + r.commit + ".txt"
		if _, err := os.Stat(further); err == nil {
			r.exceptions = append(r.exceptions, readNames(t, further)...)
		}
		releases, previous = append(releases, r), r.api
	}
	return releases
}

// addedFile lists the exported names that no release has yet.
const addedFile = "testdata/added.txt"

// unlisted returns the differences between the new exported names and those that are listed on purpose. A listed package stands
// for all its names. The fields and methods of an alias for a public type are listed with that type.
func unlisted(released, now api, packages map[string]*types.Package, listed []string) (bad []string) {
	for _, name := range slices.Sorted(maps.Keys(now)) {
		parts := strings.Split(name, ".")
		if _, old := released[name]; old || slices.Contains(listed, name) || slices.Contains(listed, parts[0]) {
			continue
		}
		declared := text(packages[parts[0]].Scope().Lookup(parts[1]).Type())
		if _, public := now[declared]; len(parts) == 3 && public && declared != parts[0]+"."+parts[1] {
			continue
		}
		bad = append(bad, fmt.Sprintf("%s is new: unexport it, move it to an internal package, or list it in %s", name, addedFile))
	}
	for _, name := range listed {
		if _, old := released[name]; old || now[name] == "" && packages[name] == nil {
			bad = append(bad, fmt.Sprintf("%s is released or doesn't exist: remove it from %s", name, addedFile))
		}
	}
	return bad
}

// api maps each exported name, such as "train.Config.Threads", to its kind and type. Types of this module are written
// with the path of the package that declares them.
type api map[string]string

// removed takes the place of a name's kind and type in a diff, if the later API lacks the name.
const removed = "removed"

// diff returns a line "name: kind and type" for each name that is new, changed or removed since the previous API.
func (a api) diff(previous api) []byte {
	both := maps.Clone(previous)
	maps.Copy(both, a)
	var b bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(both)) {
		if a[name] != previous[name] {
			fmt.Fprintf(&b, "%s: %s\n", name, cmp.Or(a[name], removed))
		}
	}
	return b.Bytes()
}

// patched returns a copy of the API with a diff applied.
func (a api) patched(diff []byte) (api, error) {
	next := maps.Clone(a)
	for line := range strings.Lines(string(diff)) {
		name, what, ok := strings.Cut(strings.TrimSpace(line), ": ")
		switch {
		case !ok:
			return nil, fmt.Errorf("%q is no line of an API", line)
		case what == removed:
			delete(next, name)
		default:
			next[name] = what
		}
	}
	return next, nil
}

// readNames reads a list of names, separated by whitespace, with comments after #.
func readNames(t *testing.T, file string) (names []string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		names = append(names, strings.Fields(line)...)
	}
	return names
}

// qualified matches the name of a declared type.
var qualified = regexp.MustCompile(`[\w/]+\.\w+`)

// omitted matches the option of a yaml tag that says when "dlnode job show" leaves a field out. No program depends on it.
var omitted = regexp.MustCompile(`(yaml:"[^"]*?),omitempty(=[^",]*)?`)

// breaks returns what a program written against the old API would miss in the new one. A type that has moved to another
// package is the same type as long as an alias stands at the old place.
func breaks(old, now api, packages map[string]*types.Package, except []string) (bad []string) {
	current := func(name string) string {
		dot := strings.LastIndexByte(name, '.')
		if p := packages[name[:dot]]; p != nil {
			if o, ok := p.Scope().Lookup(name[dot+1:]).(*types.TypeName); ok {
				return text(o.Type())
			}
		}
		return name
	}
	for _, name := range slices.Sorted(maps.Keys(old)) {
		if slices.ContainsFunc(except, func(e string) bool { return name == e || strings.HasPrefix(name, e+".") }) {
			continue
		}
		was := omitted.ReplaceAllString(qualified.ReplaceAllStringFunc(old[name], current), "$1")
		is, ok := now[name]
		is = omitted.ReplaceAllString(is, "$1")
		switch {
		case !ok:
			bad = append(bad, fmt.Sprintf("%s is gone; it was %s", name, was))
		case is == was, is == "comparable "+was, "pointer "+is == was: // the last two: more can be done with it
		default:
			bad = append(bad, fmt.Sprintf("%s has changed:\n\twas %s\n\tis  %s", name, was, is))
		}
	}
	return bad
}

// load returns the packages that other modules can import from the module in dir, by their paths in it.
func load(dir string) (map[string]*types.Package, error) {
	cmd := exec.Command("go", "list", "-export", "-deps", "-f", "{{.Name}} {{.ImportPath}} {{.Export}}", "./...")
	cmd.Dir, cmd.Stderr = dir, new(bytes.Buffer)
	list, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", cmd, err, cmd.Stderr)
	}
	exports := map[string]string{}
	var public []string
	for line := range strings.Lines(string(list)) {
		f := strings.Fields(line)
		if len(f) < 3 {
			continue // unsafe, and packages of tests alone
		}
		exports[f[1]] = f[2]
		if strings.HasPrefix(f[1], module) && f[0] != "main" && !strings.Contains(f[1]+"/", "/internal/") {
			public = append(public, f[1])
		}
	}
	from := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	packages := map[string]*types.Package{}
	for _, path := range public {
		if packages[strings.TrimPrefix(path, module)], err = from.Import(path); err != nil {
			return nil, err
		}
	}
	return packages, nil
}

func describe(packages map[string]*types.Package) api {
	a := api{}
	for path, p := range packages {
		for _, name := range p.Scope().Names() {
			if o := p.Scope().Lookup(name); o.Exported() {
				a.add(path+"."+name, o)
			}
		}
	}
	return a
}

func (a api) add(name string, o types.Object) {
	switch o := o.(type) {
	case *types.Const:
		a[name] = fmt.Sprintf("const %s = %s", text(o.Type()), o.Val().ExactString())
	case *types.Var:
		a[name] = "var " + text(o.Type())
	case *types.Func:
		a[name] = text(o.Type())
	case *types.TypeName:
		a.addType(name, types.Unalias(o.Type()))
	}
}

func (a api) addType(name string, t types.Type) {
	switch u := t.Underlying().(type) {
	case *types.Struct:
		a[name] = "struct"
		if types.Comparable(u) {
			a[name] = "comparable struct"
		}
		for f := range u.Fields() {
			if f.Exported() {
				a[name+"."+f.Name()] = field(f)
			}
		}
		for i := range u.NumFields() {
			if f := u.Field(i); f.Exported() && u.Tag(i) != "" {
				a[name+"."+f.Name()] += " `" + u.Tag(i) + "`"
			}
		}
	case *types.Interface:
		a[name] = "interface" // that other packages can't implement may get further methods
		if !slices.ContainsFunc(slices.Collect(u.Methods()), func(m *types.Func) bool { return !m.Exported() }) {
			a[name] = text(u)
		}
	default:
		a[name] = "type " + text(u)
	}
	byValue := types.NewMethodSet(t)
	all := byValue
	if !types.IsInterface(t) {
		all = types.NewMethodSet(types.NewPointer(t))
	}
	for m := range all.Methods() {
		if !m.Obj().Exported() {
			continue
		}
		kind := "method "
		if byValue.Lookup(m.Obj().Pkg(), m.Obj().Name()) == nil {
			kind = "pointer method "
		}
		a[name+"."+m.Obj().Name()] = kind + text(m.Type())
	}
}

func field(f *types.Var) string {
	if f.Embedded() {
		return "embedded " + text(f.Type())
	}
	return "field " + text(f.Type())
}

// text writes a type without names of parameters, aliases replaced by what they stand for.
func text(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		name := t.Obj().Name()
		if p := t.Obj().Pkg(); p != nil {
			name = strings.TrimPrefix(p.Path(), module) + "." + name
		}
		if t.TypeArgs().Len() > 0 {
			name += "[" + join(t.TypeArgs().Types(), text) + "]"
		}
		return name
	case *types.Pointer:
		return "*" + text(t.Elem())
	case *types.Slice:
		return "[]" + text(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), text(t.Elem()))
	case *types.Map:
		return "map[" + text(t.Key()) + "]" + text(t.Elem())
	case *types.Chan:
		return [...]string{"chan ", "chan<- ", "<-chan "}[t.Dir()] + text(t.Elem())
	case *types.Signature:
		variadic := ""
		if t.Variadic() {
			variadic = "..."
		}
		return "func(" + join(t.Params().Variables(), varType) + variadic + ") (" + join(t.Results().Variables(), varType) + ")"
	case *types.Struct:
		return "struct{" + join(t.Fields(), func(f *types.Var) string { return f.Name() + " " + text(f.Type()) }) + "}"
	case *types.Interface:
		return "interface{" + join(t.Methods(), func(m *types.Func) string { return m.Name() + " " + text(m.Type()) }) + "}"
	default: // basic types, type parameters
		return t.String()
	}
}

func varType(v *types.Var) string { return text(v.Type()) }

func join[T any](all iter.Seq[T], one func(T) string) string {
	var texts []string
	for x := range all {
		texts = append(texts, one(x))
	}
	return strings.Join(texts, ", ")
}
