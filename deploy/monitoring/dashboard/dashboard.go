package main

import (
	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
)

// build lays out the dashboard from what an operator asks first to what explains it.
func build() *dashboard.DashboardBuilder {
	d := dashboard.NewDashboardBuilder("dlnode").Uid("dlnode").
		Description("Training runs of dlnode: docs/guides/monitoring.md says how Prometheus finds the nodes.").
		Tags([]string{"dlnode"}).Time("now-3h", "now").Refresh("30s").Timezone(common.TimeZoneBrowser).
		Tooltip(dashboard.DashboardCursorSyncCrosshair).
		WithVariable(dashboard.NewDatasourceVariableBuilder("source").Label("Prometheus").Type("prometheus")).
		WithVariable(choice("run", "Run", "label_values(dlnode_run_planned_steps, run)")).
		WithVariable(choice("node", "Node", `label_values(dlnode_node_state{run="$run"}, node_name)`).Multi(true).IncludeAll(true).AllValue(".*")).
		Annotation(event("Node lost", "red", "dlnode_node_members_lost_total")).
		Annotation(event("Node joined", "green", "dlnode_node_members_joined_total"))
	for _, row := range rows() {
		if row.title != "" {
			d.WithRow(dashboard.NewRowBuilder(row.title))
		}
		for _, p := range row.panels {
			d.WithPanel(p)
		}
	}
	return d
}

// source is the data source that the variable of this name selects.
var source = common.DataSourceRef{Type: cog.ToPtr("prometheus"), Uid: cog.ToPtr("$source")}

// choice is a variable whose values are those of a label.
func choice(name, label, query string) *dashboard.QueryVariableBuilder {
	return dashboard.NewQueryVariableBuilder(name).Label(label).Datasource(source).
		Query(dashboard.StringOrMap{String: &query}).Refresh(dashboard.VariableRefreshOnTimeRangeChanged).Sort(dashboard.VariableSortAlphabeticalAsc)
}

// event marks the minutes in which a counter has grown on any node.
func event(name, color, counter string) *dashboard.AnnotationQueryBuilder {
	return dashboard.NewAnnotationQueryBuilder().Name(name).Datasource(source).Enable(true).IconColor(color).
		Expr("max(increase(" + counter + `{run="$run"}[1m])) > 0`).Step("60s").TitleFormat(name)
}
