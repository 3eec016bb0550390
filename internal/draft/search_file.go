package draft

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/escape"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/shell"
	"github.com/dlnode/dlnode/job"
)

// searchSection matches the first line of a section that marks a search file with a syntax error.
var searchSection = regexp.MustCompile(`(?m)^(tune|model):[ \t]*([{\[#]|\r?$)`)

// IsSearchFile reports whether the argument of dlnode tune is a search file, and not data. A search file may have any name, or be a pipe.
func IsSearchFile(path string) bool {
	const largest = 1 << 20 // bytes
	info, err := os.Stat(path)
	switch {
	case IsJobFile(path):
		return true
	case err != nil || info.IsDir() || info.Size() > largest:
		return false
	case !info.Mode().IsRegular():
		return true
	}
	text, err := files.ReadFile(path, files.MaxText)
	if err != nil {
		return false // reading it as data reports the error
	}
	root, err := job.Tree(path, text)
	if err != nil {
		return searchSection.Match(text) // parsing it as a search reports the line
	}
	has := map[string]bool{}
	for entry := range slices.Chunk(root.Content, 2) {
		has[entry[0].Value] = true
	}
	return has["data"] && (has["model"] || has["pretrained"])
}

// SearchFile is like [Command.Open] for dlnode tune. It returns the search file for the command's data, and writes it unless the same
// command has written it earlier. Other settings give other trials, so it never changes an existing file.
func (c Command) SearchFile(write Writer) (string, error) {
	if err := c.checkOutput(); err != nil {
		return "", err
	}
	name := rundir.Name(cmp.Or(c.JobFile, c.Data))
	if c.JobFile != "" {
		name = strings.TrimSuffix(name, "-tune") // the run directory gets that suffix anyway
	}
	file := cmp.Or(c.JobFile, name+"-tune.yaml")
	command := advice.Dlnode("tune", c.portableData()).With(c.Flags...).With(c.fieldFlags()...)
	author := escape.Line(command.For(shell.POSIX))
	switch existing, err := files.ReadFile(file, files.MaxText); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return "", err
	case comment(string(existing), writtenBy) == author:
		c.Say(fmt.Sprintf("using %s, which this command wrote earlier", file))
		return file, nil
	default:
		return "", run.Invalid("%s already exists, and was not written for this data with these flags\n%s\n%s", file,
			advice.To("To run that search", advice.Dlnode("tune").With(c.RunFlags...).Arg(file)),
			advice.To("To write and run a new search", command.With(c.nodeFlags()...).Flag("output", nextSearchFile(name))))
	}
	text, err := write(name, file, c.override(name+".yaml"))
	if err != nil {
		return "", err
	}
	if text, err = searchAround(text, file); err != nil {
		return "", err
	}
	if err := files.Create(file, []byte(text+"\n"+writtenBy+author+"\n")); err != nil {
		return "", err
	}
	c.Say(fmt.Sprintf("wrote %s, which you can edit", file))
	return file, nil
}

// nextSearchFile returns a numbered name for a search file that neither exists nor has a run directory.
func nextSearchFile(name string) string {
	for i := 2; ; i++ {
		next := rundir.Numbered(name, i) + "-tune"
		if !files.Exists(next+".yaml") && !files.Exists(string(rundir.ForJob(next))) {
			return next + ".yaml"
		}
	}
}
