package source

import (
	"cmp"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/split"
)

// A partition is a column that has one value in a whole file. A missing value is "".
type partition struct{ key, value string }

// partitionOf decodes the name of a directory such as city=New%20York, as Hive writes it.
func partitionOf(element string) (p partition, ok bool) {
	key, value, ok := strings.Cut(element, "=")
	if value == "__HIVE_DEFAULT_PARTITION__" || value == "NULL" { // the latter is from DuckDB
		value = ""
	}
	return partition{unescape(key), unescape(value)}, ok && key != ""
}

// unescape decodes %XX. A text with any other % was not escaped by its writer.
func unescape(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}

// partitionsOf returns the partitions among the directories of a slash-separated path.
func partitionsOf(name string) (all []partition) {
	dir, _ := path.Split(name)
	for element := range strings.SplitSeq(dir, "/") {
		if p, ok := partitionOf(element); ok {
			all = append(all, p)
		}
	}
	return all
}

// arrange sets the parts, with their partitions and splits.
func (inv *Inventory) arrange(files []*candidate, c *Conversion) {
	values := map[string][]string{}
	for _, f := range files {
		if !f.logged {
			f.partitions = partitionsOf(f.Name)
		}
		part := Part{Entry: f.Entry, Parquet: f.parquet, Partition: map[string]string{}, Schema: f.schema}
		part.Unreadable, part.Types = f.unreadable, f.types
		for _, p := range f.partitions {
			if values[p.key] == nil {
				inv.Partitions = append(inv.Partitions, p.key)
			}
			part.Partition[p.key], values[p.key] = p.value, append(values[p.key], p.value)
		}
		inv.Parts = append(inv.Parts, part)
	}
	splitKey := ""
	if i := slices.IndexFunc(inv.Partitions, func(key string) bool { return namesSplits(key, values[key]) }); i >= 0 {
		splitKey = inv.Partitions[i]
		inv.Partitions = slices.Delete(inv.Partitions, i, i+1)
	}
	for i := range inv.Parts {
		p := &inv.Parts[i]
		if value, ok := p.Partition[splitKey]; ok {
			p.Split = splitNamed([]byte(value))
			delete(p.Partition, splitKey)
		}
		p.Split = cmp.Or(p.Split, c.splitOf(withoutPartitions(p.Name)))
	}
	chooseTraining(inv.Parts)
}

// namesSplits reports whether the values of a partition are the splits of the table. variant=test beside
// variant=control is not.
func namesSplits(key string, values []string) bool {
	found := map[split.Split]bool{}
	for _, value := range values {
		if value != "" {
			found[splitNamed([]byte(value))] = true
		}
	}
	if match.SameColumn(key, "split") {
		return found[split.Train] || found[split.Validation] || found[split.Test]
	}
	usual := slices.ContainsFunc(SplitColumns, func(name string) bool { return match.SameColumn(name, key) })
	return found[split.Train] && (found[split.Validation] || found[split.Test]) && (usual || !found[split.None])
}

func withoutPartitions(name string) string {
	dir, file := path.Split(name)
	return path.Join(append(slices.DeleteFunc(strings.Split(dir, "/"), isPartition), file)...)
}

func isPartition(element string) bool {
	_, ok := partitionOf(element)
	return ok
}

// chooseTraining assigns all parts to the training set if their names imply one split, and otherwise the parts without
// a split, unless some are named for training.
func chooseTraining(parts []Part) {
	found := map[split.Split]bool{}
	for _, p := range parts {
		found[p.Split] = true
	}
	for i, p := range parts {
		if len(found) == 1 || p.Split == split.None && !found[split.Train] {
			parts[i].Split = split.Train
		}
	}
}
