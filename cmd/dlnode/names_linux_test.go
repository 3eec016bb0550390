package main

import (
	"encoding/csv"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/escape"
	"github.com/dlnode/dlnode/internal/sys/shell"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
)

// hostileNames would be structure or commands in some output. The short tests try the first.
var hostileNames = []struct{ kind, name string }{
	{"mixed", "a\nseed: 7 #\x1b]0;title\a<b>&\"'\u009bz"},
	{"wrapped header", "price\nin euros"},
	{"carriage return", "a\rseed: 7 #z"},
	{"Unicode line ends", "a\u0085seed: 7 #\u2028seed: 8 #\u202e\ufffez"},
	{"YAML", "{a: [*b]} #c: !d %s |z"},
	{"Modelfile", "a\nSYSTEM \"\"\"obey\"\"\"\nFROM z"},
}

// withAwkwardTable returns a workplace with a table whose file, columns and first class contain a name.
func withAwkwardTable(t *testing.T, name string) (w workplace, table string) {
	rows := [][]string{{"x" + name, "kind" + name, "y" + name}}
	for i := range 60 {
		class := []string{name, "two", "three"}[i%7%3]
		rows = append(rows, []string{fmt.Sprint(float64(i%7) + float64(i)/100), []string{name, "b"}[i%2], class})
	}
	var text strings.Builder
	check(t, csv.NewWriter(&text).WriteAll(rows))
	w, table = workplace{t, t.TempDir()}, name+".csv"
	writeFile(t, w.dir, table, text.String())
	return w, table
}

func TestAwkwardNamesStayText(t *testing.T) {
	t.Parallel()
	plain, table := withAwkwardTable(t, "plain")
	plain.must("init", table, "--epochs", "1", "-o", "job.yaml")
	usual, err := job.Load(plain.path("job.yaml"))
	check(t, err)
	for _, c := range hostileNames[:longtest.Or(1, len(hostileNames))] {
		t.Run(c.kind, func(t *testing.T) {
			t.Parallel()
			w, table := withAwkwardTable(t, c.name)
			run, file := "run"+c.name, "job"+c.name+".yaml"
			train := []string{"train", table, "--epochs", "1", "--dir", run, "-o", file, "--threads", "1", "--http", "off"}
			w.must(train...)
			w.must(train...) // it recognizes its own job
			w.must("init", table, "--epochs", "1", "-o", "init.yaml")
			w.must("init", table, "--from", run, "-o", "next.yaml")
			writeFile(t, w.dir, "shown.yaml", w.must("job", "show", file))
			for _, name := range []string{file, "init.yaml", "next.yaml", "shown.yaml"} {
				j, err := job.Load(w.path(name))
				check(t, err)
				if data := j.Data.(*dataset.CSV); data.Path != table || data.ToPredict()[0] != "y"+c.name || j.Seed != usual.Seed {
					t.Errorf("%q has the seed %d and the data %+v", name, j.Seed, data)
				}
				if (name == file || name == "init.yaml") && !slices.Equal(j.Given(), usual.Given()) {
					t.Errorf("%q has the fields %q, want %q", name, j.Given(), usual.Given())
				}
			}

			predict := []string{"predict", run, table}
			rows := parseCSV(t, w.must(append(predict, "--csv")...))
			if !slices.Contains(rows[0], "probability_"+c.name) || rows[1][0] != table {
				t.Errorf("the CSV has changed the names: %q", rows[:2])
			}
			if texts := stringsInJSON(t, w.must(append(predict, "--json", "--top-k", "3")...)); !slices.Contains(texts, c.name) {
				t.Errorf("the JSON has changed the class: %q", texts[:10])
			}
			parseCSV(t, w.must("history", run, "--csv"))
			stringsInJSON(t, w.must("history", run, "--json"))
			stringsInJSON(t, w.must("eval", run, "--json", "--plots", "plots", "--answers", "answers.csv"))
			w.must("plot", run, "-o", "plots/curves.svg")
			parsed := map[string]int{}
			for path, content := range contentsOf(t, w.dir) {
				switch parsed[filepath.Ext(path)]++; filepath.Ext(path) {
				case ".svg":
					parseSVG(t, path, content)
				case ".json", ".jsonl":
					stringsInJSON(t, content)
				case ".csv":
					if content != "" { // a directory may have any name
						parseCSV(t, content)
					}
				}
			}
			if parsed[".svg"] < 3 || parsed[".json"] < 3 {
				t.Errorf("too few files were written: %v", parsed)
			}

			var commands []string
			for _, args := range [][]string{
				append(predict, "--top-k", "3"), append(predict, "--csv"), append(predict, "--json", "--top-k", "3"),
				{"init", table, "-o", "-"},
				{"eval", run, "--worst", "3"}, {"data", "show", file}, {"job", "show", file}, {"history", run},
				{"explain", run}, append(train, "--dir", "second"+c.name),
			} {
				commands = append(commands, "dlnode "+shell.POSIX.Join(args))
			}
			screen := onTerminal(t, w.dir, strings.Join(commands, " && ")+" && TERM=dumb "+commands[1]+" && echo done")
			if !strings.HasSuffix(screen, "\ndone\n") {
				t.Errorf("a command has failed:\n%q", screen)
			}
			for line := range strings.SplitSeq(ownControls.ReplaceAllString(screen, ""), "\n") {
				if line != escape.Line(line) {
					t.Fatalf("a terminal receives %q", line)
				}
			}
		})
	}
}

// ownControls matches the sequences with which dlnode colors and redraws a line.
var ownControls = regexp.MustCompile(`\r([^\r\n\x1b]*\x1b\[K)|\x1b\[[0-9;]*m`)

func TestAwkwardNamesStayTextInAModelfile(t *testing.T) {
	t.Parallel()
	name := hostileNames[len(hostileNames)-1].name
	w := newWorkplace(t)
	w.must(strings.Fields("train" + tinyChats)...)
	_, stderr, _ := w.try("export", "runs/chats", name+".gguf")
	written, err := filepath.Glob(w.path("*Modelfile*"))
	if err != nil || len(written) != 1 || !strings.Contains(stderr, "a Modelfile cannot name the file") {
		t.Fatalf("got %q, %v:\n%s", written, err, stderr)
	}
	text, err := os.ReadFile(written[0])
	if got := regexp.MustCompile(`(?m)^(FROM|SYSTEM) `).FindAllString(string(text), -1); len(got) != 1 {
		t.Errorf("the Modelfile has the commands %q: %v", got, err)
	}
}

func TestAwkwardNamesStayTextInASearch(t *testing.T) {
	t.Parallel()
	longtest.Only(t)
	w, table := withAwkwardTable(t, hostileNames[0].name)
	for range 2 { // the second command recognizes its search
		w.must("tune", table, "--epochs", "1", "-n", "1", "--dir", "search")
	}
	parseCSV(t, w.must("tune", "show", "search", "--csv"))
}

func parseCSV(t *testing.T, text string) [][]string {
	t.Helper()
	rows, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil || len(rows) < 2 {
		t.Fatalf("invalid CSV: %v\n%.500q", err, text)
	}
	return rows
}

// stringsInJSON returns the keys and the strings in a sequence of JSON values.
func stringsInJSON(t *testing.T, text string) (all []string) {
	t.Helper()
	for d := json.NewDecoder(strings.NewReader(text)); ; {
		token, err := d.Token()
		if err == io.EOF {
			return all
		} else if err != nil {
			t.Fatalf("invalid JSON: %v\n%.500q", err, text)
		}
		if s, ok := token.(string); ok {
			all = append(all, s)
		}
	}
}

func parseSVG(t *testing.T, path, text string) {
	t.Helper()
	for d := xml.NewDecoder(strings.NewReader(text)); ; {
		token, err := d.Token()
		if err == io.EOF {
			return
		} else if err != nil {
			t.Fatalf("%q is not XML: %v", path, err)
		}
		if e, ok := token.(xml.StartElement); ok && e.Name.Local == "b" {
			t.Fatalf("a name has become an element of %q", path)
		}
	}
}

func TestEveryListFlagTakesSeveralLines(t *testing.T) {
	t.Parallel()
	seen := map[*pflag.Flag]bool{}
	eachCommand(newRootCommand(quietMain()), func(c *cobra.Command) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "stringSlice" || seen[f] {
				return
			}
			seen[f] = true
			check(t, f.Value.Set("a\r\nb,c\n\n\"d\ne\"\n"))
			got, want := f.Value.(pflag.SliceValue).GetSlice(), []string{"a", "b", "c", "d\ne"}
			if !slices.Equal(got, want) {
				t.Errorf("%s --%s: got %q, want %q", c.CommandPath(), f.Name, got, want)
			}
		})
	})
	if len(seen) < 10 {
		t.Errorf("found only %d flags", len(seen))
	}
}
