// Package deltalog replays the transaction log of a Delta table to find the data files of its latest version.
//
//	the latest complete checkpoint, with its sidecars ─► each later commit ─► protocol, metadata, current files
//
// It rejects every table whose rows are not exactly the rows of those files, except for what [File.Check] reports.
package deltalog

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"
)

// Dir is the name of the log's directory in a table.
const Dir = "_delta_log"

// ErrUnsupported is wrapped by the error for a valid table that needs a feature which this package lacks.
var ErrUnsupported = errors.New("which dlnode does not read")

// A Snapshot is the latest version of a table.
type Snapshot struct {
	Version    int64
	Columns    []string // names of all columns, in order; a file may lack some, and may store others
	Partitions []string // names of the partition columns
	Files      []File   // sorted by path

	Types map[string]string // of the columns that are not nested, by name, such as long or decimal(5,2)
}

// A File is a Parquet file of a table.
type File struct {
	Path      string  `json:"path"`            // slash-separated, and relative to the table
	Size      int64   `json:"size"`            // in bytes
	Partition Strings `json:"partitionValues"` // by column; null is ""

	Deleted *deletionVector `json:"deletionVector"` // nil unless some of its rows are deleted
}

// Check returns an error unless all rows of the file are rows of the table.
func (f *File) Check() error {
	if f.Deleted != nil {
		return unsupported("deletion vectors")
	}
	return nil
}

func unsupported(what string) error { return fmt.Errorf("it uses %s, %w", what, ErrUnsupported) }

// Strings is a map of the log. A commit stores it as an object, and a checkpoint as a list of pairs.
type Strings map[string]string

// UnmarshalJSON accepts both forms.
func (s *Strings) UnmarshalJSON(text []byte) error {
	if text[0] != '[' {
		return json.Unmarshal(text, (*map[string]string)(s))
	}
	var pairs []struct{ Key, Value string }
	err := json.Unmarshal(text, &pairs)
	*s = Strings{}
	for _, p := range pairs {
		(*s)[p.Key] = p.Value
	}
	return err
}

type deletionVector struct {
	StorageType string `json:"storageType"`
	Location    string `json:"pathOrInlineDv"`
	Offset      int64  `json:"offset"`
}

// An action is an entry of the log. It has at most one of these fields.
type action struct {
	Add      *File     `json:"add"`
	Remove   *File     `json:"remove"`
	Sidecar  *File     `json:"sidecar"`
	Metadata *metadata `json:"metaData"`
	Protocol *protocol `json:"protocol"`
}

type metadata struct {
	Schema        string   `json:"schemaString"`
	Partitions    []string `json:"partitionColumns"`
	Configuration Strings  `json:"configuration"`
}

// columns returns the names of the schema's outermost fields, or nil if there is no schema, and [Snapshot.Types].
func (m *metadata) columns() (names []string, types map[string]string, err error) {
	var schema struct {
		Fields []struct {
			Name string
			Type any // an object if it is nested
		}
	}
	if err := json.Unmarshal([]byte(cmp.Or(m.Schema, "{}")), &schema); err != nil {
		return nil, nil, fmt.Errorf("its schema is invalid: %w", err)
	}
	types = map[string]string{}
	for _, field := range schema.Fields {
		names = append(names, field.Name)
		if name, isFlat := field.Type.(string); isFlat {
			types[field.Name] = name
		}
	}
	return names, types, nil
}

type protocol struct {
	ReaderVersion  int      `json:"minReaderVersion"`
	ReaderFeatures []string `json:"readerFeatures"`
}

// A fileKey identifies a file in the log. A commit that deletes rows removes a path and adds it with another vector.
type fileKey struct {
	path    string
	deleted deletionVector
}

// state is the result of the actions so far.
type state struct {
	open     func(name string) (io.ReadCloser, error)
	files    map[fileKey]File
	sidecars []string // that a checkpoint has named
	metadata *metadata
	protocol *protocol
}

// Read returns the latest version of a table. names lists the files in its [Dir], and open opens them. Both are
// relative to that directory.
func Read(ctx context.Context, names []string, open func(name string) (io.ReadCloser, error)) (*Snapshot, error) {
	plan, err := planReplay(names)
	if err != nil {
		return nil, err
	}
	s := &state{open: open, files: map[fileKey]File{}}
	if err := s.replay(ctx, plan.checkpoint); err != nil {
		return nil, err
	}
	if err := s.replay(ctx, slices.Concat(s.sidecars, plan.commits)); err != nil {
		return nil, err
	}
	if err := s.check(); err != nil {
		return nil, err
	}
	columns, types, err := s.metadata.columns()
	if err != nil {
		return nil, err
	}
	files := slices.SortedFunc(maps.Values(s.files), func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	return &Snapshot{
		Version: plan.version, Columns: columns, Partitions: s.metadata.Partitions, Files: files, Types: types,
	}, nil
}

func (s *state) replay(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := s.replayFile(ctx, name); err != nil {
			return fmt.Errorf("%s/%s: %w", Dir, name, err)
		}
	}
	return nil
}

func (s *state) replayFile(ctx context.Context, name string) error {
	in, err := s.open(name)
	if err != nil {
		return err
	}
	defer in.Close() // only read from
	if path.Ext(name) == ".parquet" {
		return readCheckpoint(ctx, in, s.apply)
	}
	for decoder := json.NewDecoder(in); ctx.Err() == nil; {
		var a action
		if err := decoder.Decode(&a); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if err := s.apply(a); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (s *state) apply(a action) error {
	switch {
	case a.Add != nil:
		key, err := keyOf(a.Add)
		a.Add.Path = key.path
		s.files[key] = *a.Add
		return err
	case a.Remove != nil:
		key, err := keyOf(a.Remove)
		delete(s.files, key)
		return err
	case a.Sidecar != nil:
		key, err := keyOf(a.Sidecar)
		s.sidecars = append(s.sidecars, "_sidecars/"+path.Base(key.path))
		return err
	case a.Metadata != nil:
		s.metadata = a.Metadata
	case a.Protocol != nil:
		s.protocol = a.Protocol
	}
	return nil
}

// keyOf decodes the path of a file, which the log stores as a URI.
func keyOf(f *File) (key fileKey, err error) {
	if f.Deleted != nil {
		key.deleted = *f.Deleted
	}
	key.path, err = url.PathUnescape(f.Path)
	key.path = strings.TrimPrefix(key.path, "./")
	return key, err
}

// knownFeatures are the reader features that leave the rows of a file as they are, or whose use is detected.
var knownFeatures = []string{
	"columnMapping", "deletionVectors", "timestampNtz", "v2Checkpoint", "vacuumProtocolCheck",
	"variantType", "variantType-preview",
}

// check returns an error unless the rows of the table are those of its files.
func (s *state) check() error {
	const newestReader = 3
	if s.metadata == nil || s.protocol == nil {
		return errors.New("its log has no metadata or no protocol")
	}
	if s.protocol.ReaderVersion > newestReader {
		return unsupported(fmt.Sprintf("version %d of the reader protocol", s.protocol.ReaderVersion))
	}
	for _, feature := range s.protocol.ReaderFeatures {
		if !slices.Contains(knownFeatures, feature) {
			return unsupported(fmt.Sprintf("the feature %q", feature))
		}
	}
	if mode := s.metadata.Configuration["delta.columnMapping.mode"]; mode != "" && mode != "none" {
		return unsupported("column mapping")
	}
	if strings.Contains(strings.ReplaceAll(s.metadata.Schema, " ", ""), `ype":"variant"`) { // type, elementType, …
		return unsupported("a column of type variant")
	}
	for _, f := range s.files {
		if isOutside(f.Path) {
			return unsupported("files outside its directory (a shallow clone)")
		}
		if !fs.ValidPath(f.Path) {
			return fmt.Errorf("its log lists a file with the invalid path %.100q", f.Path)
		}
	}
	return nil
}

func isOutside(name string) bool {
	return path.IsAbs(name) || strings.Contains(name, ":/") || slices.Contains(strings.Split(name, "/"), "..")
}
