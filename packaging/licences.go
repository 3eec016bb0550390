package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var licenceName = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|copyright|patents)([.-].*)?$`)

// licences returns the licences of Go and of all libraries in some main packages, as most of them want.
func (s *source) licences(env, packages []string) ([]byte, error) {
	const format = "{{with .Module}}{{if not .Main}}{{.Path}}\t{{.Version}}\t{{.Dir}}\t{{$.Dir}}{{end}}{{end}}"
	list, err := s.output(env, "go", append([]string{"list", "-deps", "-f", format}, packages...)...)
	if err != nil {
		return nil, err
	}
	goroot, err := s.output(env, "go", "env", "GOROOT")
	if err != nil {
		return nil, err
	}
	folders := map[string][]string{} // of each module: its own and those of the packages in use
	for l := range strings.SplitSeq(list, "\n") {
		if part := strings.Split(l, "\t"); len(part) == 4 {
			name := part[0] + " " + part[1]
			for dir := part[3]; ; dir = filepath.Dir(dir) {
				folders[name] = append(folders[name], dir)
				if dir == part[2] || len(dir) <= len(part[2]) {
					break
				}
			}
		}
	}
	names := append([]string{"Go " + s.goes}, slices.Sorted(maps.Keys(folders))...)
	folders[names[0]] = []string{goroot}

	var b bytes.Buffer
	fmt.Fprintf(&b, "dlnode has the following libraries in it. The command 'go mod download NAME@VERSION' gets the source of each.\n")
	for _, name := range names {
		folders[name] = slices.Compact(slices.Sorted(slices.Values(folders[name])))
		var texts [][]byte
		for _, dir := range folders[name] {
			found, err := licencesIn(dir)
			if err != nil {
				return nil, err
			}
			for _, text := range found {
				if !slices.ContainsFunc(texts, func(t []byte) bool { return bytes.Equal(t, text) }) {
					texts = append(texts, text)
				}
			}
		}
		if len(texts) == 0 {
			return nil, fmt.Errorf("%s has no license file in %s", name, strings.Join(folders[name], ", "))
		}
		fmt.Fprintf(&b, "\n%s\n%s\n\n%s\n", strings.Repeat("=", 100), name, bytes.Join(texts, []byte("\n"+strings.Repeat("-", 100)+"\n")))
	}
	return b.Bytes(), nil
}

func licencesIn(dir string) (texts [][]byte, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if e.IsDir() || !licenceName.MatchString(e.Name()) || strings.HasSuffix(e.Name(), ".go") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return nil, err
		}
		texts = append(texts, bytes.TrimSpace(text))
	}
	return texts, err
}
