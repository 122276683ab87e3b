package main

import (
	"fmt"
	"go/ast"
	"go/types"
	"slices"
	"strings"
)

// This file finds the cells of the table in package safeguard.

// revisionKinds names the kinds of change that share one list of checks. A restart has its own list, so a row gains
// nothing from that kind alone.
var revisionKinds = []string{"update", "bootstrap", "driftRepair", "rollback", "fix", "revert"}

// isCheckLookup reports whether an expression is the one through which all rows are read.
func (f *finder) isCheckLookup(function *ast.FuncDecl, lookup *ast.StarExpr) bool {
	return f.file.Name.Name == "safeguard" && function.Name.Name == "read" && f.file.quote(lookup.X) == "c"
}

// findCheckCells removes each exemption of a row. If the row has its own list of kinds, each kind is also added or removed.
func (f *finder) findCheckCells(lookup *ast.StarExpr, row *ast.CompositeLit) {
	cells := map[string]ast.Expr{}
	for _, element := range row.Elts {
		cell := element.(*ast.KeyValueExpr)
		cells[types.ExprString(cell.Key)] = cell.Value
	}
	name := types.ExprString(cells["Name"])
	add := func(description, statement string) {
		edit := fmt.Sprintf("func(row *Check) { if row.Name == %s { %s } }", name, statement)
		f.add(lookup, strings.Trim(name, `"`)+" "+description, "Edit", edit)
	}
	if cells["IsWaivedAlone"] != nil {
		add("is not waived", "row.IsWaivedAlone = false")
	}
	if slices.Contains(earlyChecks, strings.Trim(name, `"`)) {
		return
	}
	if cells["IsOnlyForGit"] != nil {
		add("applies to stored revisions", "row.IsOnlyForGit = false")
	}
	switch kinds := cells["Kinds"].(type) {
	case *ast.Ident:
		if !strings.HasPrefix(kinds.Name, "all") {
			add("applies to all kinds", "row.Kinds = allKinds")
		}
	case *ast.CompositeLit:
		var listed []string
		for _, element := range kinds.Elts {
			listed = append(listed, types.ExprString(element))
		}
		for i, kind := range listed {
			add("exempts "+kind, fmt.Sprintf("row.Kinds = kinds{%s}", strings.Join(slices.Concat(listed[:i], listed[i+1:]), ", ")))
		}
		for _, kind := range revisionKinds {
			if !slices.Contains(listed, kind) && !slices.Equal(listed, []string{"restart"}) {
				add("applies to "+kind, fmt.Sprintf("row.Kinds = kinds{%s, %s}", strings.Join(listed, ", "), kind))
			}
		}
	}
}
