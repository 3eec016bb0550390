package main

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
)

func TestALackOfMemoryIsNoUsageError(t *testing.T) {
	j, err := job.Parse("job.yaml", []byte("{data: synthetic, model: [{dense: {units: 4, activation: softmax}}], loss: sparse_categorical_crossentropy}"))
	check(t, err)
	m := quietMain()
	_, err = (&launchCommand{Main: m, dir: t.TempDir(), nodes: 10_000_000}).prepareData(t.Context(), j)
	if err == nil || !strings.Contains(err.Error(), "on 10000000 local nodes") {
		t.Fatalf("got %v", err)
	}
	if code := m.fail(loadError(t.Context(), &run.ConfigError{Err: err})); code != codeFailed {
		t.Errorf("exit code %d", code)
	}
}

// The files begin with some records, and continue with a hole that takes no disk space.
func TestEveryCommandRefusesDataThatExceedsTheMemory(t *testing.T) {
	t.Parallel()
	longtest.Only(t)
	dir := t.TempDir()
	const model = "model: [dense: {units: 2, activation: softmax}]\nloss: sparse_categorical_crossentropy\nepochs: 1\n"
	writeFile(t, dir, "small.csv", "x,y\n"+strings.Repeat("1,a\n2,b\n", 10))
	writeFile(t, dir, "small.yaml", "data: {csv: {path: small.csv, target: y}}\n"+model)
	writeFile(t, dir, "job.yaml", "data: {csv: {path: large.csv, target: y}}\n"+model)
	writeFile(t, dir, "idx.yaml", "data: {idx: {train_images: large.idx, train_labels: large.idx}}\n"+model)
	writeFile(t, dir, "large.idx", "\x00\x00\x08\x02\x00\x01\x00\x00\x00\x00\xff\xff")
	header := "{'descr': '|u1', 'fortran_order': True, 'shape': (65536, 65536), }\n"
	writeFile(t, dir, "arrays/x.npy", "\x93NUMPY\x01\x00"+string([]byte{byte(len(header)), 0})+header)
	writeFile(t, dir, "arrays/y.npy", "\x93NUMPY\x01\x00"+string([]byte{byte(len(header)), 0})+header)
	rows := "x,y\n" + strings.Repeat("1,a\n2,b\n", 1<<18)
	check(t, os.Truncate(writeFile(t, dir, "large.csv", rows), 256<<20))
	var member bytes.Buffer // a gzip file may consist of many
	z := gzip.NewWriter(&member)
	_, err := io.WriteString(z, rows)
	check(t, errors.Join(err, z.Close()))
	writeFile(t, dir, "large.csv.gz", strings.Repeat(member.String(), 128))
	base, err := filepath.Abs("../../internal/family/testdata/llama")
	check(t, err)

	dlnode := func(limit, args string) (string, int) {
		c := exec.CommandContext(t.Context(), "sh", "-c", "ulimit "+limit+" && exec dlnode "+args)
		c.Dir, c.Env = dir, append(os.Environ(), "DLNODE_DATA=cache", "BASE="+base)
		out, err := c.CombinedOutput()
		if c.ProcessState == nil {
			t.Fatal(err)
		}
		return string(out), c.ProcessState.ExitCode()
	}
	if out, code := dlnode("-v $(ulimit -v)", "train small.yaml"); code != 0 {
		t.Fatal(out)
	}
	wantRefusal := func(limit, args string) {
		out, code := dlnode(limit, strings.Replace(args, "init ", "init -o - ", 1))
		refused := strings.Contains(out, "MB of memory, but") || strings.Contains(out, "not enough memory: loading")
		if code == 0 || !refused {
			t.Errorf("dlnode %s: exit code %d:\n%.500s", args, code, out)
		}
	}
	for _, args := range []string{
		"init large.csv", "init large.csv.gz", "init arrays", `init large.csv --from "$BASE"`,
		"train large.csv", "train job.yaml", "train idx.yaml", "tune large.csv", "run job.yaml", "launch job.yaml",
		"data show job.yaml", "data pack job.yaml packed", "eval runs/small --on large.csv",
	} {
		wantRefusal("-v 3000000", args)
	}

	// The size of these files shows only while they are read. A low limit is reached sooner, and a single thread keeps
	// the stacks of the process from counting much against it.
	const item = "<si><t>%s</t></si>"
	writeFile(t, dir, "long.xlsx", workbookOf(t, fmt.Sprintf(item, strings.Repeat("a", 32_000))))
	writeFile(t, dir, "many.xlsx", workbookOf(t, strings.Repeat(fmt.Sprintf(item, "a"), 980_000)))
	writeFile(t, dir, "numbers.json", "["+strings.Repeat("1,", 10<<20))
	for name, head := range map[string]string{
		"latin.csv":    "x,caf\xe9\n" + rows,
		"objects.json": "[" + strings.Repeat(`{"x": 1},`, 1<<14),
	} {
		check(t, os.Truncate(writeFile(t, dir, name, head), 1<<30))
	}
	for _, args := range []string{
		"init long.xlsx", "train many.xlsx", "eval runs/small --on many.xlsx", "predict runs/small many.xlsx",
		"predict runs/small latin.csv", "predict runs/small objects.json", "predict runs/small numbers.json",
	} {
		wantRefusal("-d 400000 && export GOMAXPROCS=1", args)
	}
}

// workbookOf returns a workbook with some shared strings, the first of which fills 32,768 rows.
func workbookOf(t *testing.T, shared string) string {
	const schemas = "http://schemas.openxmlformats.org/"
	const sheets, links = schemas + "spreadsheetml/2006/main", schemas + "officeDocument/2006/relationships"
	element := func(name, space, content string) string {
		return fmt.Sprintf("<%s xmlns=%q xmlns:r=%q>%s</%[1]s>", name, space, links, content)
	}
	link := func(kind, target string) string {
		one := fmt.Sprintf(`<Relationship Id="a" Type="%s/%s" Target=%q/>`, links, kind, target)
		return element("Relationships", schemas+"package/2006/relationships", one)
	}
	list := `<sheets><sheet name="a" sheetId="1" r:id="a"/></sheets>`
	rows := "<sheetData>" + strings.Repeat(`<row><c t="s"><v>0</v></c></row>`, 1<<15) + "</sheetData>"
	var file strings.Builder
	z := zip.NewWriter(&file)
	for name, content := range map[string]string{
		"_rels/.rels":                link("officeDocument", "xl/workbook.xml"),
		"xl/_rels/workbook.xml.rels": link("worksheet", "worksheets/sheet1.xml"),
		"xl/workbook.xml":            element("workbook", sheets, list),
		"xl/worksheets/sheet1.xml":   element("worksheet", sheets, rows),
		"xl/sharedStrings.xml":       element("sst", sheets, shared),
	} {
		part, err := z.Create(name)
		check(t, err)
		_, err = io.WriteString(part, content)
		check(t, err)
	}
	check(t, z.Close())
	return file.String()
}
