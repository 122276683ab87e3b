package inventory

import (
	"errors"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
)

// checker collects the nodes of a file, and its mistakes.
type checker struct {
	list, name, labels string // fields of the file
	nodes              []nodeselect.Node
	first              map[string]int
	known              strictyaml.Problems // mistakes found before; a field gets only one
	problems           strictyaml.Problems
}

func (c *checker) add(field, format string, args ...any) {
	if !slices.ContainsFunc(c.known, func(p strictyaml.Problem) bool { return p.Field == field }) {
		c.problems.Add(field, format, args...)
	}
}

func (c *checker) is(field, value, want string) {
	if value != want {
		c.add(field, "must be %s, is %q", want, value)
	}
}

func (c *checker) node(i int, n nodeselect.Node) {
	element := fmt.Sprintf("%s[%d].", c.list, i)
	problems, _ := errors.AsType[strictyaml.Problems](n.Validate())
	for _, p := range problems {
		field := element + c.name
		if p.Field != "name" {
			field = element + c.labels + p.Field[len("labels"):]
		}
		c.add(field, "%s", p.Message)
	}
	if c.first == nil {
		c.first = map[string]int{}
	}
	if at, twice := c.first[n.Name]; twice && n.Name != "" {
		c.add(element+c.name, "%q stands in %s[%d] already", n.Name, c.list, at)
	} else {
		c.first[n.Name] = i
	}
	c.nodes = append(c.nodes, n)
}

func (c *checker) result(data []byte) ([]nodeselect.Node, error) {
	if len(c.nodes) == 0 {
		c.add(c.list, "names no nodes: there would be nothing to check")
	}
	docs, _ := strictyaml.Documents(data)
	for i := range c.problems {
		if len(docs) > 0 {
			c.problems[i].Line = docs[0].Near(c.problems[i].Field)
		}
	}
	problems := slices.Concat(c.known, c.problems)
	if problems.Sort(); len(problems) > 0 {
		return nil, problems
	}
	return c.nodes, nil
}
