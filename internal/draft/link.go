package draft

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// Link is the speed of a machine's network link, in bits per second.
type Link float64

// Gigabit is the default link.
const Gigabit Link = 1e9

const (
	megabit     Link = 1e6
	fastestLink      = 1000 * Gigabit
)

// linkText matches a number, the first letter of its prefix, and the unit if that is bytes. A bare GB or MB could mean either unit.
var linkText = regexp.MustCompile(`^([\d.]+) *(?i:([mg])(?:ega|iga)?)(?:(B|(?i:bytes?))(?:/s|ps)|(?:b|(?i:bits?))(?:/s|ps)?|(?i:b?e))?$`)

// ParseLink parses a speed such as 100Mbit, "1 Gbit/s", 300Mbps, 2.5GbE, 10G or 110MB/s.
func ParseLink(text string) (Link, error) {
	wrong := errors.New("want a speed with its unit, from 1Mbit to 1000Gbit, such as 100Mbit, 2.5Gbps or 110MB/s")
	parts := linkText.FindStringSubmatch(strings.TrimSpace(text))
	if parts == nil {
		return 0, wrong
	}
	unit := megabit
	if strings.EqualFold(parts[2], "g") {
		unit = Gigabit
	}
	if parts[3] != "" {
		unit *= 8
	}
	number, err := strconv.ParseFloat(parts[1], 64)
	link := Link(math.Round(number * float64(unit)))
	if err != nil || link < megabit || link > fastestLink {
		return 0, wrong
	}
	return link, nil
}

func (l Link) String() string {
	if l < Gigabit {
		return fmt.Sprintf("%g Mbit/s", float64(l/megabit))
	}
	return fmt.Sprintf("%g Gbit/s", float64(l/Gigabit))
}

// seconds returns the time to send some bits.
func (l Link) seconds(bits float64) float64 { return bits / float64(l) }
