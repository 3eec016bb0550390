package source

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/split"
)

// The contents of files. Account reads no further than their signatures.
const (
	parquetHead = "PAR1\x15\x00"
	jsonLines   = `{"x": 1, "y": "a"}` + "\n" + `{"x": 2, "y": "b"}` + "\n"
	delimited   = "x,y\n1,a\n"
	lfsPointer  = "version https://git-lfs.github.com/spec/v1\noid sha256:4d7a\nsize 12345\n"
	xzHead      = "\xfd7zXZ\x00\x00"
)

// A tree holds the contents of files by their names.
type tree map[string]string

func (files tree) listing(pattern string) Listing {
	l := Listing{Pattern: pattern}
	for name, content := range files {
		l.Entries = append(l.Entries, Entry{name, int64(len(content))})
	}
	l.Open = func(name string) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(files[name])), nil }
	return l
}

// tarOf returns an archive of empty files.
func tarOf(t *testing.T, names ...string) string {
	var b strings.Builder
	w := tar.NewWriter(&b)
	for _, name := range names {
		if err := w.WriteHeader(&tar.Header{Name: name}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// deltaCommit returns a commit that adds the names that begin with +, and removes those that begin with -.
func deltaCommit(changes ...string) string {
	commit := `{"protocol": {"minReaderVersion": 1}}` + "\n" + `{"metaData": {"partitionColumns": []}}` + "\n"
	for _, change := range changes {
		action := map[byte]string{'+': "add", '-': "remove"}[change[0]]
		commit += fmt.Sprintf(`{%q: {"path": %q, "size": %d}}`+"\n", action, change[1:], len(parquetHead))
	}
	return commit
}

const (
	commit0 = "_delta_log/00000000000000000000.json"
	commit1 = "_delta_log/00000000000000000001.json"
)

// partsOf describes each part as NAME[:SPLIT][ KEY=VALUE…].
func partsOf(inv *Inventory) string {
	var parts []string
	for _, p := range inv.Parts {
		text := p.Name + [...]string{split.None: ":none", split.Validation: ":validation", split.Test: ":test"}[p.Split]
		for _, key := range inv.Partitions {
			text += fmt.Sprintf(" %s=%s", key, p.Partition[key])
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, "; ")
}

func TestEveryFileOfAFolderIsAccountedFor(t *testing.T) {
	for name, c := range map[string]struct {
		files                         tree
		pattern, parts, note, warning string
	}{
		"by-products": {files: tree{
			"part-10.csv": delimited, "part-2.csv": delimited, "_SUCCESS": "", ".part-2.csv.crc": "?", "README.md": "#",
			"_temporary/0/part-3.csv": delimited, "dataset_info.json": "{}", "a.png": "?",
			"0f8fad5b-d9cb-469f-a165-70867728950e-manifest.csv": "s3://b/q",
		}, parts: "part-2.csv; part-10.csv"},
		"a table named like a manifest": {files: tree{"a.csv": delimited, "b-manifest.csv": delimited},
			parts: "a.csv; b-manifest.csv"},
		"other files": {files: tree{"a.csv": delimited, "load.py": "pass"},
			parts: "a.csv", note: "they are not tables: load.py"},
		"hidden table": {files: tree{"a.csv": delimited, "_old/b.csv": delimited},
			parts: "a.csv", note: "begin with _: _old/b.csv"},
		"compressed": {files: tree{"1.jsonl.zst": zstdOf(jsonLines), "2.jsonl.bz2": bzip2Lines, "3.jsonl": jsonLines},
			parts: "1.jsonl.zst; 2.jsonl.bz2; 3.jsonl"},
		"compressed copy": {files: tree{"1.jsonl.zst": zstdOf(jsonLines), "1.jsonl": jsonLines},
			parts: "1.jsonl", warning: "twice, with and without compression (remove one form): 1.jsonl.zst"},
		"xz": {files: tree{"1.jsonl.xz": xzHead, "2.jsonl": jsonLines},
			parts: "2.jsonl", warning: "xz -d): 1.jsonl.xz"},
		"unfinished": {files: tree{"1.parquet": parquetHead, "2.parquet.crdownload": parquetHead},
			parts: "1.parquet", warning: "2.parquet.crdownload"},
		"Parquet by content": {files: tree{"a": parquetHead, "b.parq": parquetHead, "c.parquet": parquetHead},
			parts: "a; b.parq; c.parquet"},
		"JSON by content": {files: tree{"12/stream-1.zst": zstdOf(jsonLines), "13/stream-2": jsonLines},
			parts: "12/stream-1.zst; 13/stream-2"},
		"Hadoop's text": {files: tree{"part-00000": delimited, "part-00001": "x,y\n1,a\x00\n", "Makefile": "all:"},
			parts: "part-00000; part-00001", note: "Makefile"},
		"records in a log": {files: tree{"a.jsonl": jsonLines, "a.jsonl.1": jsonLines},
			parts: "a.jsonl", warning: "JSON Lines (name them with a pattern): a.jsonl.1"},
		"pattern": {files: tree{"a.dat": delimited, "b.csv": delimited}, pattern: "*.dat", parts: "a.dat"},

		"absent part": {files: tree{"t-00000-of-00003.csv": delimited, "t-00002-of-00003.csv": ""}, pattern: "t-*",
			parts: "t-00000-of-00003.csv; t-00002-of-00003.csv", warning: "1 of 3 parts are absent " +
				"(complete the download or the export): t-00001-of-00003.csv"},
		"first or last part": {files: tree{"1-of-2.csv": delimited}, pattern: "*.csv",
			parts: "1-of-2.csv", warning: "0-of-2.csv (if the numbers begin with 1, read 2-of-2.csv"},
		"parts from 1": {files: tree{"1-of-2.csv": delimited, "2-of-2.csv": delimited}, parts: "1-of-2.csv; 2-of-2.csv"},
		"chosen part":  {files: tree{"0-of-2.csv": delimited}, pattern: "0-*", parts: "0-of-2.csv"},
		"outdated part": {files: tree{"0-of-1.csv": delimited, "1-of-2.csv": delimited}, pattern: "*.csv",
			parts: "0-of-1.csv; 1-of-2.csv", warning: "several exports"},

		"partitions": {files: tree{"_y=1/c=a%2Fb/0.csv": delimited, "_y=2/c=__HIVE_DEFAULT_PARTITION__/0.csv": delimited},
			parts: "_y=1/c=a%2Fb/0.csv _y=1 c=a/b; _y=2/c=__HIVE_DEFAULT_PARTITION__/0.csv _y=2 c="},
		"experiment": {files: tree{"variant=control/0.csv": delimited, "variant=test/0.csv": delimited},
			parts: "variant=control/0.csv variant=control; variant=test/0.csv variant=test"},
		"split in a key": {files: tree{"test_group=a/0.csv": delimited, "train.csv": delimited},
			parts: "test_group=a/0.csv:none test_group=a; train.csv test_group="},
		"splits": {files: tree{"fold=train/d=1/0.csv": delimited, "fold=test/d=2/0.csv": delimited},
			parts: "fold=test/d=2/0.csv:test d=2; fold=train/d=1/0.csv d=1"},

		"Delta": {files: tree{
			commit0: deltaCommit("+a.parquet"), commit1: deltaCommit("-a.parquet", "+b%20c.parquet"),
			"a.parquet": parquetHead, "b c.parquet": parquetHead, "uncommitted.parquet": parquetHead,
		}, parts: "b c.parquet", note: "version 1"},
		"pattern in Delta": {files: tree{
			commit0: deltaCommit("+a1.parquet", "+b.parquet"), "a1.parquet": parquetHead, "a2.parquet": parquetHead,
		}, pattern: "a*", parts: "a1.parquet", note: "version 0"},
		"Delta as a split": {files: tree{
			"test/" + commit0: deltaCommit("+a.parquet"), "test/a.parquet": parquetHead, "test/b.parquet": parquetHead,
			"train/a.csv": delimited,
		}, parts: "test/a.parquet:test; train/a.csv", note: "test is a Delta table"},
	} {
		t.Run(name, func(t *testing.T) {
			inv, err := Account(t.Context(), c.files.listing(c.pattern))
			if err != nil {
				t.Fatal(err)
			}
			if got := partsOf(inv); got != c.parts {
				t.Errorf("parts %s, want %s", got, c.parts)
			}
			if n := len(inv.Parts) + len(inv.ByProducts) + len(inv.Unread); n != len(c.files) && c.pattern == "" {
				t.Errorf("%d of %d files are accounted for: %+v", n, len(c.files), inv)
			}
			said := map[bool]string{}
			for _, n := range inv.Notes {
				said[n.Warning] += n.Text
			}
			for warning, want := range map[bool]string{false: c.note, true: c.warning} {
				if got := said[warning]; !strings.Contains(got, want) || want == "" && got != "" {
					t.Errorf("warning %v: got %q, want %q", warning, got, want)
				}
			}
		})
	}
}

func TestADoubtfulFolderNeedsAPattern(t *testing.T) {
	const paimon = "data-0f8fad5b-d9cb-469f-a165-70867728950e-0.parquet"
	for want, c := range map[string]struct {
		files     tree
		suitsLogs bool
	}{
		"1 of 2 parts are absent": {tree{}.with("0-of-2.csv"), true},
		"committed are absent":    {tree{"_spark_metadata/0": streamBatch("a.csv", "b.csv")}.with("a.csv"), true},
		"several exports":         {tree{}.with("0-of-1.csv", "1-of-2.csv"), false},
		"not in the manifest":     {tree{"manifest": `{"entries": [{"url":"s3://b/a.csv"}]}`}.with("a.csv", "b.csv"), false},
		"a Paimon table":          {tree{"bucket-0/" + paimon: parquetHead}, false},
	} {
		_, err := Account(t.Context(), c.files.listing(""))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
		_, advised, _ := strings.Cut(strings.TrimSuffix(err.Error(), " to the path, in quotes"), "add /")
		older, log := c.files.listing(""), c.files.listing("")
		older.Numerics, log.isLog = 13, true
		if parts, said := outcome(t, c.files.listing(advised)); parts == "" {
			t.Errorf("the pattern %q gives no parts: %s", advised, said)
		}
		if parts, said := outcome(t, older); parts == "" || !strings.Contains(said, want) {
			t.Errorf("numerics 13 gives the parts %q (%s), want a warning", parts, said)
		}
		if parts, said := outcome(t, log); (parts != "") != c.suitsLogs {
			t.Errorf("a log has the parts %q (%s)", parts, said)
		}
	}
}

func TestADatasetThatCannotBeReadIsNamed(t *testing.T) {
	for want, files := range map[string]tree{
		"this is a Hudi table":    {".hoodie/hoodie.properties": "", "a.parquet": parquetHead},
		"a partition of a Hudi":   {".hoodie_partition_metadata": "", "a.parquet": parquetHead},
		"its log has no commits":  {"_delta_log/": "", "a.parquet": parquetHead},
		"t is an Iceberg table":   {"t/metadata/00001-9f3a.metadata.json": "{}", "t/data/a.parquet": parquetHead},
		"a.parquet is absent":     {commit0: deltaCommit("+a.parquet"), "b.parquet": parquetHead},
		"1 bytes instead of 6":    {commit0: deltaCommit("+a.parquet"), "a.parquet": "P"},
		"Git LFS pointers: b.csv": {"a.csv": delimited, "b.csv": lfsPointer},
		"save_to_disk":            {"data-00000-of-00001.arrow": "\xff\xff\xff\xff\x10", "state.json": "{\n\"a\": 1}"},
		"WebDataset":              {"0.tar": tarOf(t, "s0.cls", "s0.png"), "sizes.json": `{"0.tar": 1}`},
		"the format ORC":          {"000000_0": "ORC\x11\x00"},
		"compressed with xz":      {"a.csv.xz": xzHead},
	} {
		_, err := Account(t.Context(), files.listing(""))
		if _, ok := errors.AsType[*FormatError](err); !ok || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	other := tree{"0.tar": tarOf(t, "cat.png", "dog.png"), "metadata/about.json.txt": "?"}
	if _, err := Account(t.Context(), other.listing("")); !errors.Is(err, ErrNoTables) {
		t.Errorf("an ordinary archive: %v", err)
	}
}

func TestAFailedRequestIsNoVerdict(t *testing.T) {
	failure := errors.New("the bucket is unavailable")
	l := tree{"a.parquet": strings.Repeat(parquetHead, 200), "b": parquetHead}.listing("")
	l.Open = func(name string) (io.ReadCloser, error) {
		if name != "b" {
			t.Errorf("%s is opened, although its name and size suffice", name)
		}
		return nil, failure
	}
	if _, err := Account(t.Context(), l); !errors.Is(err, failure) {
		t.Errorf("got %v", err)
	}
}

func TestTheLogOfADeltaTableIsFoundThroughLinks(t *testing.T) {
	dir := t.TempDir()
	for name, content := range (tree{
		"log/" + path.Base(commit0): deltaCommit("+k=1/new.parquet"),
		"table/k=1/new.parquet":     parquetHead,
		"table/k=1/old.parquet":     parquetHead,
	}) {
		name = filepath.Join(dir, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(content), 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}
	for link, target := range map[string]string{"table/_delta_log": "log", "latest": "table/k=1"} {
		if err := os.Symlink(filepath.Join(dir, target), filepath.Join(dir, link)); err != nil {
			t.Skip("needs symbolic links: ", err)
		}
	}
	for _, name := range []string{"table", "table/k=1", "latest"} {
		found, err := FindFiles(filepath.Join(dir, name))
		if err != nil || len(found.Train) != 1 || filepath.Base(found.Train[0]) != "new.parquet" {
			t.Errorf("%s: got %q, %v", name, found.Train, err)
		}
	}
}
