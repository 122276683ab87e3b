package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// maxQuoteLength limits the source text in the name of a mutant.
const maxQuoteLength = 70

var (
	// listType matches the types of lists whose elements are safeguards.
	listType = regexp.MustCompile(`^\[\](preflightCheck|(guard\.)?Objection)$`)
	// inheritedField matches a field of the change that a fix replaces.
	inheritedField = regexp.MustCompile(`^(replaced|p\.replaces)\.\w+$`)
)

// finder recognizes the safeguards by their form, so that a new one needs no entry in a list.
type finder struct {
	files      []*sourceFile
	mutants    []*mutant
	nameCounts map[string]int
	// policies holds the rows of the policy table.
	policies []ast.Expr
	// checks holds the rows of the table of checks.
	checks []*ast.CompositeLit

	// file and declaration are the place of the search.
	file        *sourceFile
	declaration string
}

func (f *finder) search() {
	for _, f.file = range f.files {
		ast.Inspect(f.file.File, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.FuncDecl:
				f.searchFunction(node)
				return false
			case *ast.ValueSpec:
				f.searchTable(node)
			}
			return true
		})
	}
}

func (f *finder) searchFunction(function *ast.FuncDecl) {
	f.declaration = function.Name.Name
	isListed := slices.Contains(f.file.target.conditions, f.declaration)
	ast.Inspect(function, func(node ast.Node) bool {
		f.findCheck(node)
		f.findInheritedFacts(node)
		if lookup, isLookup := node.(*ast.IndexExpr); isLookup && f.file.quote(lookup.X) == "policies" {
			for _, row := range f.policies {
				f.findPolicyCells(lookup, row.(*ast.KeyValueExpr))
			}
		}
		if lookup, isLookup := node.(*ast.StarExpr); isLookup && f.isCheckLookup(function, lookup) {
			for _, row := range f.checks {
				f.findCheckCells(lookup, row)
			}
		}
		if isListed {
			f.findConditions(node)
		}
		return true
	})
}

// findCheck finds an entry of the preflight or restart checks, the call of a guard or of a list of checks, or an objection.
func (f *finder) findCheck(node ast.Node) {
	switch node := node.(type) {
	case *ast.KeyValueExpr:
		if f.file.Name.Name == "rollout" && f.file.quote(node.Key) == "run" {
			f.add(node.Value, "without "+f.describe(node.Value), "Skip")
		}
	case *ast.CompositeLit:
		if node.Type != nil && strings.HasSuffix(f.file.quote(node.Type), "Objection") && listType.MatchString(f.file.quote(node.Type)) {
			f.add(node, "without an objection", "Zero")
		}
	case *ast.CallExpr:
		if strings.HasPrefix(f.file.quote(node), "append(objections,") && !node.Ellipsis.IsValid() {
			f.add(node, "without an objection", "Replace", "objections")
		} else if f.returnsList(node.Fun) {
			f.add(node, "without "+f.describe(node.Fun), "Zero")
		}
	}
}

// returnsList reports whether a called function returns checks or objections. It resolves the function by its name.
func (f *finder) returnsList(callee ast.Expr) bool {
	name := types.ExprString(callee)
	for _, file := range f.files {
		for _, declaration := range file.Decls {
			function, isFunction := declaration.(*ast.FuncDecl)
			if !isFunction || !strings.HasSuffix(name, function.Name.Name) || function.Type.Results.NumFields() != 1 {
				continue
			}
			isLocal := file.target == f.file.target
			isCallee := (isLocal && name == function.Name.Name) || name == file.Name.Name+"."+function.Name.Name
			if function.Recv != nil {
				isCallee = (isLocal || function.Name.IsExported()) && strings.HasSuffix(name, "."+function.Name.Name)
			}
			if isCallee && listType.MatchString(file.quote(function.Type.Results.List[0].Type)) {
				return true
			}
		}
	}
	return false
}

// findInheritedFacts finds the values that are assigned, returned or extended from a replaced change.
func (f *finder) findInheritedFacts(node ast.Node) {
	var values []ast.Expr
	var variable string
	switch node := node.(type) {
	case *ast.AssignStmt:
		values = node.Rhs
		if node.Tok == token.ASSIGN && len(values) == 1 {
			variable = f.file.quote(node.Lhs[0])
		}
	case *ast.ReturnStmt:
		values = node.Results
	case *ast.CallExpr:
		if callee := f.file.quote(node.Fun); callee == "append" || callee == "slices.Clone" {
			values = node.Args
		}
	}
	for _, value := range values {
		switch text := f.file.quote(value); {
		case !inheritedField.MatchString(text):
		case strings.HasSuffix(text, ".Inherited"):
			for _, field := range f.listFields("state", "Inherited") {
				f.add(value, "does not inherit "+field, "Edit", fmt.Sprintf("func(i *state.Inherited) { i.%s = state.Inherited{}.%[1]s }", field))
			}
		case variable != "":
			f.add(value, "does not inherit "+text, "Replace", variable)
		default:
			f.add(value, "does not inherit "+text, "Zero")
		}
	}
}

// findConditions removes each operand of && and ||, and gives both values to a condition that stands alone.
func (f *finder) findConditions(node ast.Node) {
	switch node := node.(type) {
	case *ast.BinaryExpr:
		if isLogical(node) {
			f.forceCondition(node.X, node.Op == token.LAND)
			f.forceCondition(node.Y, node.Op == token.LAND)
		}
	case *ast.IfStmt:
		passesErrorOn := f.file.quote(node.Cond) == "err != nil" && strings.Contains(f.file.quote(node.Body), "err")
		if !passesErrorOn {
			f.forceCondition(node.Cond, false, true)
		}
	case *ast.SwitchStmt:
		if node.Tag != nil {
			return
		}
		for _, clause := range node.Body.List {
			for _, condition := range clause.(*ast.CaseClause).List {
				f.forceCondition(condition, false, true)
			}
		}
	}
}

func isLogical(expression ast.Expr) bool {
	binary, isBinary := ast.Unparen(expression).(*ast.BinaryExpr)
	return isBinary && (binary.Op == token.LAND || binary.Op == token.LOR)
}

// forceCondition omits the checks for a shutdown, which exempt nothing.
func (f *finder) forceCondition(condition ast.Expr, values ...bool) {
	if isLogical(condition) || strings.HasPrefix(f.file.quote(condition), "ctx.Err()") {
		return
	}
	for _, value := range values {
		f.add(condition, fmt.Sprintf("%s is %t", f.describe(condition), value), "Replace", fmt.Sprint(value))
	}
}

// searchTable finds the rules for a rollout slot, and remembers the rows of the other tables, which precede their lookups.
func (f *finder) searchTable(table *ast.ValueSpec) {
	f.declaration = table.Names[0].Name
	if f.file.Name.Name == "safeguard" && len(table.Values) == 1 {
		if call, isCall := table.Values[0].(*ast.CallExpr); isCall && f.file.quote(call.Fun) == "define" {
			f.checks = append(f.checks, call.Args[0].(*ast.CompositeLit))
		}
	}
	switch f.file.Name.Name + "." + f.declaration {
	case "ledger.policies":
		f.policies = table.Values[0].(*ast.CompositeLit).Elts
	case "rule.rules":
		for _, row := range table.Values[0].(*ast.CompositeLit).Elts {
			if check := row.(*ast.CompositeLit).Elts[1]; f.file.quote(check) != "checkNothing" {
				f.add(check, "without "+f.describe(check), "Skip")
			}
		}
	}
}

// findPolicyCells gives each cell of a row its other values. That includes the omitted cells, which let a remedy through. The
// switches surround the lookup, because every test would reach them in the table itself.
func (f *finder) findPolicyCells(lookup *ast.IndexExpr, row *ast.KeyValueExpr) {
	kind := f.file.quote(row.Key)
	cells := map[string]string{}
	for _, element := range row.Value.(*ast.CompositeLit).Elts {
		cell := element.(*ast.KeyValueExpr)
		cells[f.file.quote(cell.Key)] = f.file.quote(cell.Value)
	}
	for _, field := range f.listFields("ledger", "Policy") {
		value := fmt.Sprint(cells[field] != "true")
		edit := fmt.Sprintf("func(p *Policy) { if %s == %s { p.%s = %s } }", f.file.quote(lookup.Index), kind, field, value)
		f.add(lookup, fmt.Sprintf("%s.%s is %s", strings.TrimPrefix(kind, "state.Kind"), field, value), "Edit", edit)
	}
}

// listFields returns the names of the fields of a struct type.
func (f *finder) listFields(packageName, typeName string) (names []string) {
	for _, file := range f.files {
		if file.Name.Name != packageName {
			continue
		}
		for node := range ast.Preorder(file.File) {
			if spec, isType := node.(*ast.TypeSpec); isType && spec.Name.Name == typeName {
				for _, field := range spec.Type.(*ast.StructType).Fields.List {
					for _, name := range field.Names {
						names = append(names, name.Name)
					}
				}
			}
		}
	}
	return names
}

func (f *finder) describe(node ast.Node) string {
	return fmt.Sprintf("%.*s", maxQuoteLength, f.file.quote(node))
}

// add records a mutant that passes an expression through a function of package mutation, with further arguments.
func (f *finder) add(expression ast.Expr, edit, function string, arguments ...string) {
	m := &mutant{number: len(f.mutants) + 1, scope: f.file.target.dir + " " + f.declaration, file: f.file}
	m.start = f.file.offset(expression.Pos())
	m.end = f.file.offset(expression.End())
	m.location = fmt.Sprintf("%s:%d", f.file.path, strings.Count(f.file.text[:m.start], "\n")+1)
	m.before = fmt.Sprintf("mutation.%s(%d, ", function, m.number)
	m.after = ", " + strings.Join(arguments, ", ") + ")"
	m.name = m.scope + ": " + edit
	f.nameCounts[m.name]++
	if count := f.nameCounts[m.name]; count > 1 {
		m.name += fmt.Sprintf(" (%d)", count)
	}
	f.mutants = append(f.mutants, m)
}
