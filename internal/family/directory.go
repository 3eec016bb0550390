package family

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// ConfigFile is the name of a model's configuration in its directory.
const ConfigFile = "config.json"

// maxSettings is the largest size of a file of settings, in bytes. The labels of ImageNet-21k take 1.6 MB.
const maxSettings = 16 << 20

// directory is a model directory while it is read.
type directory struct {
	path   string // "" if there are only the kept files, without a tokenizer
	config *settings
	opened []*settings
	kept   map[string][]byte // the files that an export writes again, by their relative paths with slashes
	errs   []error
	absent func(name string) error // see Options
}

func newDirectory(path string) *directory { return &directory{path: path, kept: map[string][]byte{}} }

// openDirectory reads the config.json of a directory.
func openDirectory(path string) *directory {
	d := newDirectory(path)
	d.config = d.settings(ConfigFile)
	if d.kept[ConfigFile] == nil && d.errs == nil {
		d.fail(fmt.Errorf("%s: %w", ConfigFile, fs.ErrNotExist))
	}
	return d
}

// inMemory returns a directory that has only the settings of the network: config.json and, unless it is empty, the image processor.
func inMemory(config, processor string) *directory {
	d := &directory{kept: map[string][]byte{ConfigFile: []byte(config)}}
	d.config = d.parse("", []byte(config))
	if processor != "" {
		d.kept[processorFile] = []byte(processor)
	}
	return d
}

// settings reads a JSON object from a file, and keeps the file for the export. A missing file has no settings.
func (d *directory) settings(name string) *settings { return d.parse(name+": ", d.keep(name)) }

// keep is like read, and keeps the file for the export.
func (d *directory) keep(name string) []byte {
	content := d.read(name)
	if content != nil {
		d.kept[name] = content
	}
	return content
}

// read returns the content of a small file, or nil if it is missing.
func (d *directory) read(name string) []byte {
	if d.path == "" {
		return d.kept[name]
	}
	content, err := files.Root(d.path).ReadFile(name, maxSettings)
	if tooMany := files.CheckValues(content, files.AnyValue); tooMany != nil {
		content, err = nil, fmt.Errorf("%s: %w", name, tooMany)
	}
	if files.IsRefusal(err) {
		err = fmt.Errorf("%s: %w", name, files.WithoutPath(err)) // fail adds the directory
	}
	if !errors.Is(err, fs.ErrNotExist) {
		d.fail(err)
	} else if d.absent != nil {
		if err := d.absent(name); err != nil {
			d.fail(err)
			d.absent = nil // the remedy is the same for all files
		}
	}
	return content
}

// fail records an error, unless it is nil.
func (d *directory) fail(err error) {
	for _, e := range field.List(err) {
		if d.path != "" {
			e = fmt.Errorf("%s: %w", d.path, e)
		}
		if !slices.ContainsFunc(d.errs, func(other error) bool { return other.Error() == e.Error() }) {
			d.errs = append(d.errs, e)
		}
	}
}

// failed returns the errors so far.
func (d *directory) failed() error { return errors.Join(d.errs...) }

// check returns all errors, including those for the settings that nothing has read.
func (d *directory) check() error {
	for _, s := range d.opened {
		d.fail(s.unknown())
	}
	return d.failed()
}

// files returns the kept files without whitespace, with edits applied to config.json.
func (d *directory) files(edits map[string]any) (_ map[string]string, err error) {
	all := map[string]string{}
	for name, content := range d.kept {
		var compact bytes.Buffer
		if strings.HasSuffix(name, ".json") && json.Compact(&compact, content) == nil {
			content = compact.Bytes()
		}
		all[name] = string(content)
	}
	all[ConfigFile], err = edited(all[ConfigFile], edits)
	return all, err
}

// edited returns a JSON object with some values replaced. A nil value removes its key.
func edited(object string, edits map[string]any) (string, error) {
	var raw map[string]json.RawMessage
	if err := json.Unmarshal([]byte(object), &raw); err != nil {
		return "", err
	}
	values := make(map[string]any, len(raw))
	for key, v := range raw {
		values[key] = v
	}
	for key, v := range edits {
		values[key] = v
		if v == nil {
			delete(values, key)
		}
	}
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	err := enc.Encode(values)
	return strings.TrimSpace(b.String()), err
}
