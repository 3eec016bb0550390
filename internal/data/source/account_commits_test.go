package source

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/iotest"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// streamBatch returns the list of a batch that Spark has written to another place.
func streamBatch(names ...string) string {
	text := "v1"
	for _, name := range names {
		text += fmt.Sprintf("\n"+`{"path":"s3a://old/app=1/%s","size":8,"isDir":false,"action":"add"}`, name)
	}
	return text
}

// with returns the files and some small tables.
func (files tree) with(names ...string) tree {
	all := maps.Clone(files)
	for _, name := range names {
		all[name] = delimited
	}
	return all
}

// inFolder lists a pattern in a directory of the files on a disk.
func (files tree) inFolder(t *testing.T, dir, pattern string, version int) (Listing, error) {
	root, pattern := widenToLog(filepath.Join(files.written(t), dir), cmp.Or(pattern, "."), version)
	return listTree(os.DirFS(root), pattern, version)
}

// written returns a new directory with the files.
func (files tree) written(t *testing.T) string {
	root, all := t.TempDir(), fstest.MapFS{}
	for name, content := range files {
		all[name] = &fstest.MapFile{Data: []byte(content)}
	}
	if err := os.CopyFS(root, all); err != nil {
		t.Fatal(err)
	}
	return root
}

// inBucket is like inFolder, but lists by prefixes.
func (files tree) inBucket(_ *testing.T, dir, pattern string, version int) (Listing, error) {
	dirs := strings.Split(path.Join("bucket", dir), "/")
	below := func(n int, prefix string) Listing {
		some := tree{}
		for name, content := range files {
			if rest, ok := strings.CutPrefix("bucket/"+name, path.Join(dirs[:n]...)+"/"+prefix); ok {
				some[prefix+rest] = content
			}
		}
		return some.listing(pattern)
	}
	prefix, _, _ := strings.Cut(pattern, "*")
	l := below(len(dirs), prefix)
	l.Numerics = version
	l, root, err := l.WidenToLog(dirs, func(n int, prefix string) ([]Entry, error) {
		return below(n, prefix).Entries, nil
	})
	l.Open = below(root, "").Open
	return l, err
}

// outcome returns the base names of the parts without .csv, and the notes or the error.
func outcome(t *testing.T, l Listing) (parts, said string) {
	inv, err := Account(t.Context(), l)
	if err != nil {
		return "", err.Error()
	}
	for _, p := range inv.Parts {
		parts += " " + strings.TrimSuffix(path.Base(p.Name), ".csv")
	}
	for _, n := range inv.Notes {
		said += n.Text
	}
	return parts[1:], said
}

func TestOnlyCommittedFilesAreParts(t *testing.T) {
	t.Parallel()
	stream := tree{
		"_spark_metadata/8":         "not needed",
		"_spark_metadata/9.compact": streamBatch("k=x%20y/a.csv", "k=z%252F/c.csv"),
		"_spark_metadata/10":        streamBatch("k=z%252F/d.csv"),
		"_spark_metadata/.11.tmp":   streamBatch("k=x%20y/b.csv"),
	}.with("k=x y/a.csv", "k=x y/b.csv", "k=z%2F/c.csv")
	transactions := tree{
		"_committed_2": `{"added": ["p-tid-2-a.csv"], "removed": ["p-tid-1-a.csv"]}`,
		"_started_2":   "", "_started_3": "",
	}.with("p-tid-0-a.csv", "p-tid-1-a.csv", "p-tid-2-a.csv", "p-tid-2-b.csv", "p-tid-3-a.csv")
	unloaded := tree{"a_manifest": `{"entries": [{"url":"s3://b/t/a_000.csv"}]}`}.
		with("a_000.csv", "a_001.csv", "a_b_000.csv")
	const (
		uuid   = "0b9c6d0e-51f4-4c07-8a3e-7d2f1c5b9a64"
		hudi   = uuid + "-0_0-28-26_20260301120000123.parquet"
		paimon = "data-" + uuid + "-0.parquet"
	)
	deep := tree{}.with("a.csv", "x/b.csv", "x/y/c.csv", "x/y/_temporary/d.csv", "x/y/z/e.tsv")
	for name, c := range map[string]struct {
		files        tree
		dir, pattern string
		parts, said  string
		old          string // the parts in numerics version 10
	}{
		"stream": {files: stream.with("k=z%2F/d.csv"), parts: "a c d", old: "a b c d",
			said: "metadata: k=x y/b.csv"},
		"partition of a stream":  {files: stream, dir: "k=x y", parts: "a", old: "a b", said: "not committed"},
		"pattern in a stream":    {files: stream, pattern: "k*/c*", parts: "c", old: "c"},
		"lost part":              {files: stream, old: "a b c", said: "on purpose): k=z%2F/d.csv"},
		"only uncommitted parts": {files: stream, pattern: "k*/b*", old: "b", said: "lists none of these"},

		"lost batch": {files: tree{"_spark_metadata/1": "v1"}.with("a.csv"), old: "a", said: "lacks batch 0"},
		"newer log":  {files: tree{"_spark_metadata/0": "v2"}.with("a.csv"), old: "a", said: `version "v1"`},
		"transactions": {files: transactions, pattern: "p*", parts: "p-tid-0-a p-tid-2-a", said: "Databricks",
			old: "p-tid-0-a p-tid-1-a p-tid-2-a p-tid-2-b p-tid-3-a"},
		"manifest": {files: tree{"manifest": `{"entries": [{"url":"s3://b/t/a.csv"}]}`}.with("a.csv", "b.csv"),
			old: "a b", said: "the manifest): b.csv"},
		"manifest with a prefix": {files: unloaded, old: "a_000 a_001 a_b_000",
			said: "the manifest): a_001.csv"},
		"pattern for that prefix": {files: unloaded, pattern: "a_*", parts: "a_000 a_001 a_b_000",
			old: "a_000 a_001 a_b_000 a_manifest", said: "the manifest): a_001.csv"},
		"records named like a manifest": {files: tree{"a_manifest": jsonLines}, parts: "a_manifest", old: "a_manifest"},
		"pattern in Hudi": {files: tree{".hoodie/hoodie.properties": "", "eu/" + hudi: parquetHead},
			dir: "eu", pattern: "*.parquet", old: hudi, said: "is a Hudi table"},
		"copied part of Hudi": {files: tree{hudi: parquetHead}, old: hudi, said: "those of a Hudi table"},
		"Paimon": {
			files: tree{"bucket-0/" + paimon: parquetHead}, old: paimon, said: "a Paimon table",
		},
		"hashed directory of Iceberg": {files: tree{"metadata/v1.metadata.json": "{}"}.with("data/01/10/k=1/a.csv"),
			dir: "data/01/10", old: "a", said: "an Iceberg table"},

		"any depth":             {files: deep, pattern: "**/*.csv", parts: "a b c", old: "b"},
		"any depth, twice":      {files: deep, pattern: "**/y/**/*sv", parts: "c e.tsv", old: "e.tsv"},
		"all below":             {files: deep, pattern: "x/**", parts: "b c e.tsv", old: "b c e.tsv"},
		"hidden, but asked for": {files: deep, pattern: "**/_temporary", parts: "d"},
	} {
		t.Run(name, func(t *testing.T) {
			type lister = func(*testing.T, string, string, int) (Listing, error)
			for _, list := range []lister{c.files.inFolder, c.files.inBucket} {
				for version, want := range map[int]string{10: c.old, numerics.Newest: c.parts} {
					l, err := list(t, c.dir, c.pattern, version)
					parts, said := outcome(t, l)
					isSaid := version == 10 || strings.Contains(said, c.said) && (said == "") == (c.said == "")
					if err != nil || parts != want || !isSaid {
						t.Errorf("numerics %d, local %v: got %q (%s, %v), want %q",
							version, l.local, parts, said, err, want)
					}
				}
			}
		})
	}
}

func TestALogAppliesToEveryPathWithinItsTable(t *testing.T) {
	t.Parallel()
	const ofHudi, tooOld = "5b1f0c9e-0_0-1-1_20260302010000000.parquet", 12
	for _, c := range []struct {
		file, said string // said is "" if the file is read
		others     tree
	}{
		{"2026/03/01/a.parquet", "is a Hudi table", tree{".hoodie/hoodie.properties": ""}},
		{"2026/03/01/" + ofHudi, "a partition of a Hudi", tree{"2026/03/01/" + hudiMarker: ""}},
		{"_exports/a.parquet", "", tree{".hoodie/hoodie.properties": ""}},
		{"data/0101/a.parquet", "an Iceberg table", tree{"metadata/v1.metadata.json": "{}"}},
		{"k=1/a.parquet", "has no rows there", tree{commit0: deltaCommit("+k=1/a.parquet", "-k=1/a.parquet")}},
		{"xY/a.parquet", "has no rows there", tree{commit0: deltaCommit("+xY/a.parquet", "-xY/a.parquet")}},
		{"xY/a.parquet", "", tree{commit0: deltaCommit("+xY/a.parquet")}},
		{"exports/a.parquet", "", tree{commit0: deltaCommit()}},
	} {
		files := maps.Clone(c.others)
		files[c.file] = parquetHead
		root, dir, name := files.written(t), path.Dir(c.file), path.Base(c.file)
		check := func(where string, err error) {
			if (err == nil) != (c.said == "") || err != nil && !strings.Contains(err.Error(), c.said) {
				t.Errorf("%s, as %s: got %v, want %q", c.file, where, err, c.said)
			}
		}
		for _, pattern := range []string{"", "*.parquet", name} {
			_, err := OpenCatalog(t.Context(), Location{Path: filepath.Join(root, dir, pattern)})
			check(pattern+" on a disk", err)
			l, err := files.inBucket(t, dir, pattern, numerics.Newest)
			if err == nil {
				_, err = Account(t.Context(), l)
			}
			check(pattern+" in a bucket", err)
		}
		earlier := Location{Path: filepath.Join(root, c.file), Numerics: tooOld}
		if _, err := OpenCatalog(t.Context(), earlier); err != nil {
			t.Errorf("an older run cannot read %s: %v", c.file, err)
		}
	}
}

func TestANameWithADateIsNotOneOfHudi(t *testing.T) {
	if name := "sales_2024-01-15_20240116031500.parquet"; isNamedLikeLogged(name) {
		t.Errorf("%s is taken for a file of a table with a log", name)
	}
}

func TestAPartHasTheSchemaOfItsDeltaTable(t *testing.T) {
	t.Parallel()
	schema := fmt.Sprintf(`{"metaData": {"schemaString": %q}}`, `{"fields": [{"name": "b"}, {"name": "a"}]}`)
	l := tree{commit0: deltaCommit("+a.parquet"), commit1: schema, "a.parquet": parquetHead}.listing("")
	for version, want := range map[int][]string{10: nil, numerics.Newest: {"b", "a"}} {
		l.Numerics = version
		if inv, err := Account(t.Context(), l); err != nil || !slices.Equal(inv.Parts[0].Schema, want) {
			t.Errorf("numerics %d: got %+v, %v", version, inv, err)
		}
	}
}

// A changingTree gains files when its Delta log is first listed, which is after its root was.
type changingTree struct {
	fstest.MapFS
	later tree
}

func (c changingTree) ReadDir(name string) ([]fs.DirEntry, error) {
	if name == path.Dir(commit0) {
		for name, content := range c.later {
			c.MapFS[name] = &fstest.MapFile{Data: []byte(content)}
		}
	}
	return c.MapFS.ReadDir(name)
}

func TestACommitWhileAFolderIsListedIsRead(t *testing.T) {
	t.Parallel()
	l, err := listTree(changingTree{
		fstest.MapFS{commit0: {Data: []byte(deltaCommit("+b"))}, "b": {Data: []byte(parquetHead)}, "A": {}},
		tree{commit1: deltaCommit("+A", "+a"), "A": parquetHead, "a": parquetHead},
	}, ".", numerics.Newest)
	if parts, said := outcome(t, l); err != nil || parts != "A a b" {
		t.Errorf("got %q (%s, %v)", parts, said, err)
	}
}

func TestAReadThatFailsAtAnyByteIsNoVerdict(t *testing.T) {
	t.Parallel()
	files := tree{
		"a": parquetHead + strings.Repeat("?", 30), "b.zst": zstdOf(jsonLines), "manifest": "s3://t/a",
		"_spark_metadata/0": streamBatch("a", "b.zst"), "_committed_1": `{"added": []}`,
	}
	for cut, content := range files {
		for at := range len(content) {
			failure := []error{io.ErrUnexpectedEOF, fs.ErrPermission}[at%2]
			l := files.listing("")
			whole := l.Open
			l.Open = func(name string) (io.ReadCloser, error) {
				if name != cut {
					return whole(name)
				}
				return io.NopCloser(io.MultiReader(strings.NewReader(content[:at]), iotest.ErrReader(failure))), nil
			}
			if _, err := Account(t.Context(), l); !errors.Is(err, failure) {
				t.Errorf("%s, cut after %d bytes: got %v", cut, at, err)
			}
		}
	}
}

func TestOlderRunsReadAPrefixedManifest(t *testing.T) {
	files := tree{"a_000.json": jsonLines, "a_manifest": `{"entries": [{"url":"s3://b/t/a_000.json"}]}`}
	for version, want := range map[int]string{11: "a_000.json a_manifest", numerics.Newest: "a_000.json"} {
		l, err := files.inFolder(t, "", "", version)
		if parts, said := outcome(t, l); err != nil || parts != want {
			t.Errorf("numerics %d: got %q (%s, %v), want %q", version, parts, said, err, want)
		}
	}
}
