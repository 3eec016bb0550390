package dispatch

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/charset"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// ReadHosts returns the hosts of --hosts followed by the hosts in the file of --hostfile, without duplicates. file may
// be "".
func ReadHosts(listed []string, file string) (all []string, err error) {
	for _, name := range listed {
		name = strings.TrimSpace(name)
		if err := checkHost(name); err != nil {
			return nil, run.Invalid("--hosts: %w", err)
		}
		if match := hostAndNumber.FindStringSubmatch(name); match != nil {
			return nil, run.Invalid("--hosts: ssh takes no port in %q: write ssh://%[1]s, or set Port in its configuration", name)
		}
		all = appendNew(all, name)
	}
	if file == "" {
		return all, nil
	}
	text, err := files.ReadFile(file, 16<<20)
	if err == nil {
		text, _, err = charset.Decode(text, "")
	}
	if err != nil {
		return nil, run.Invalid("--hostfile: %w", err)
	}
	for i, line := range lineBreak.Split(string(text), -1) {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if j := slices.IndexFunc(words[1:], func(word string) bool { return !hostOption.MatchString(word) }); j >= 0 {
			return nil, run.Invalid("%s:%d: %q follows the host (want one host on each line, and at most options such as slots=4)", file, i+1, words[j+1])
		}
		name := hostAndNumber.ReplaceAllString(words[0], "$1") // MPICH's number of processes
		if err := checkHost(name); err != nil {
			return nil, run.Invalid("%s:%d: %w", file, i+1, err)
		}
		all = appendNew(all, name)
	}
	if len(all) == 0 {
		return nil, run.Invalid("--hostfile: %s has no host", file)
	}
	return all, nil
}

var (
	lineBreak     = regexp.MustCompile(`\r\n?|\n`)
	hostAndNumber = regexp.MustCompile(`^([^:]+):\d+$`)
	hostOption    = regexp.MustCompile(`^(max[-_])?slots$|=|^\d+$`) // also with spaces around the equals sign

	// hostName matches [ssh://][USER@]HOST[:PORT]. ssh may pass both names to a shell, as in a ProxyCommand.
	hostName = regexp.MustCompile(`^(ssh://)?([\pL\pN_][\pL\pN_.@+-]*@)?[\pL\pN_:\[][\pL\pN_.:%+/\[\]-]*$`)
)

func checkHost(name string) error {
	if !hostName.MatchString(name) {
		return fmt.Errorf("%q is not a host (want HOST, USER@HOST, ssh://USER@HOST:PORT, or an alias of ssh)", name)
	}
	return nil
}

func appendNew(all []string, name string) []string {
	if slices.Contains(all, name) {
		return all
	}
	return append(all, name)
}
