// Package shell adapts to the user's shell and terminal: it quotes commands, expands wildcards and enables escape codes.
package shell

import (
	"regexp"
	"runtime"
	"strings"
)

// A Shell is a family of command interpreters.
type Shell int

const (
	POSIX   Shell = iota // also the form in which every system stores commands in files
	Windows              // cmd.exe and PowerShell
)

// Local returns the shell of this system.
func Local() Shell {
	if runtime.GOOS == "windows" {
		return Windows
	}
	return POSIX
}

// SameVariable reports whether two names refer to the same environment variable.
func (s Shell) SameVariable(a, b string) bool {
	return a == b || s == Windows && strings.EqualFold(a, b)
}

// Join joins words into a command, quoting them where necessary.
func (s Shell) Join(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = s.quote(word)
	}
	return strings.Join(quoted, " ")
}

var (
	plainWord = [...]*regexp.Regexp{
		POSIX:   regexp.MustCompile(`^[\w./:,@%+=-]+$`),
		Windows: regexp.MustCompile(`^[\w./:\\+=-]+$`),
	}
	beforeQuote = regexp.MustCompile(`(\\+)("|$)`) // only there is a backslash special on Windows
	posixWord   = regexp.MustCompile(`('[^']*'|\\'|[^ '])+`)
	posixQuotes = regexp.MustCompile(`'([^']*)'|\\(')`)
)

// quote quotes one word. The two shells of Windows have no common way to protect the name of a variable, such as %PATH% or $HOME.
// Nor have they one for a double quote, which no path contains; it is escaped for the program that splits the command line.
func (s Shell) quote(word string) string {
	switch {
	case plainWord[s].MatchString(word):
		return word
	case s == Windows:
		return `"` + strings.ReplaceAll(beforeQuote.ReplaceAllString(word, "$1$1$2"), `"`, `\"`) + `"`
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// Split is the inverse of POSIX.Join.
func Split(command string) []string {
	words := posixWord.FindAllString(command, -1)
	for i, word := range words {
		words[i] = posixQuotes.ReplaceAllString(word, "$1$2")
	}
	return words
}
