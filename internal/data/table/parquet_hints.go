package table

import (
	"cmp"
	"encoding/json"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// Parquet has no types for time zones, categories and most durations. Arrow, pandas and Spark record them in schemas of
// their own, in the file's metadata. A schema that is corrupt, or does not fit its column, is like an absent one.

// A hint is what such a schema adds to the type of a leaf column.
type hint struct {
	zone        string        // of a timestamp; may be empty
	naive       bool          // a timestamp has no zone, even if it is stored as an instant
	unit        time.Duration // of an integer that is a duration; otherwise 0
	elapsed     bool          // what is stored as a time of day is a duration
	geometry    bool          // what is stored as bytes is a shape
	categorical bool
}

// month is the length of a month in a duration.
const month = 30 * 24 * time.Hour

// writerSchemas holds these schemas.
type writerSchemas struct {
	arrow  flatBuffer
	pandas map[string]hint                       // by column
	spark  map[string][]time.Duration            // by column, the unit of each leaf
	geo    struct{ Columns map[string]struct{} } // of GeoParquet
}

func writerSchemasOf(f *parquet.File, version int) writerSchemas {
	arrow, _ := f.Lookup("ARROW:schema")
	spark, _ := f.Lookup("org.apache.spark.sql.parquet.row.metadata")
	s := writerSchemas{arrow: arrowSchemaOf(arrow), spark: sparkUnits(spark)}
	if pandas, ok := f.Lookup("pandas"); ok && (s.arrow == nil || !numerics.ArrowHidesPandas.In(version)) {
		s.pandas = pandasHints(pandas)
	}
	if geo, _ := f.Lookup("geo"); !decodeSchema(geo, &s.geo) {
		s.geo.Columns = nil
	}
	return s
}

// hints returns a hint for each of the n leaves of top-level column i.
func (s *writerSchemas) hints(i int, name string, n int) []hint {
	hints := s.arrow.hints(i, n)
	if h, ok := s.pandas[name]; ok && n == 1 && s.arrow == nil {
		hints[0] = h
	} else if ok && n == 1 { // Arrow's schema lacks only this, in a file of fastparquet that was rewritten
		hints[0].elapsed = h.elapsed
	}
	if _, ok := s.geo.Columns[name]; ok && n == 1 {
		hints[0].geometry = true
	}
	if units := s.spark[name]; len(units) == n {
		for k, unit := range units {
			hints[k].unit = cmp.Or(hints[k].unit, unit)
		}
	}
	return hints
}

// pandasHints decodes the schema of pandas, which is the only one that fastparquet writes.
func pandasHints(metadata string) map[string]hint {
	var schema struct {
		Columns []struct {
			Name     string `json:"field_name"`
			Type     string `json:"pandas_type"`
			Metadata struct{ Timezone string }
		}
	}
	if !decodeSchema(metadata, &schema) {
		return nil
	}
	hints := map[string]hint{}
	for _, c := range schema.Columns {
		hints[c.Name] = hint{
			zone:        c.Metadata.Timezone,
			naive:       c.Type == "datetime",
			elapsed:     strings.HasPrefix(c.Type, "timedelta"),
			categorical: c.Type == "categorical",
		}
	}
	return hints
}

// decodeSchema decodes JSON, unless it is invalid or has so many values that they could exhaust the memory.
func decodeSchema(metadata string, schema any) bool {
	const mostValues = 1 << 19
	values := strings.Count(metadata, ",") + strings.Count(metadata, "{") + strings.Count(metadata, "[")
	return values <= mostValues && json.Unmarshal([]byte(metadata), schema) == nil
}

// sparkUnits decodes the schema of Spark, if it has intervals.
func sparkUnits(metadata string) map[string][]time.Duration {
	var schema struct {
		Fields []struct {
			Name string
			Type any
		}
	}
	if !strings.Contains(metadata, `"interval `) || !decodeSchema(metadata, &schema) {
		return nil
	}
	units := map[string][]time.Duration{}
	for _, f := range schema.Fields {
		units[f.Name] = appendSparkUnits(nil, f.Type)
	}
	return units
}

// appendSparkUnits appends the unit of each leaf below a node of that schema.
func appendSparkUnits(units []time.Duration, node any) []time.Duration {
	switch node := node.(type) {
	case string:
		return append(units, sparkUnit(node))
	case []any:
		for _, field := range node {
			units = appendSparkUnits(units, field)
		}
	case map[string]any:
		if _, isField := node["name"]; isField {
			return appendSparkUnits(units, node["type"])
		}
		for _, key := range []string{"fields", "elementType", "keyType", "valueType", "sqlType"} {
			units = appendSparkUnits(units, node[key])
		}
	}
	return units
}

// sparkUnit returns the unit in which a type such as "interval day to second" is stored, or 0 if it is no interval.
func sparkUnit(name string) time.Duration {
	switch fields, isInterval := strings.CutPrefix(name, "interval "); {
	case !isInterval:
		return 0
	case strings.HasPrefix(fields, "year"), fields == "month":
		return month
	}
	return time.Microsecond
}
