//! The nodes of a system of several services: their numbers, their names, and their order.
//!
//! A node is a number, as in any other system. The nodes that serve clients come first, and the
//! nodes that run only once come last. So both the nodes with clients and the *lasting* nodes,
//! which run all the time, begin at 1.
//!
//! ```text
//!     1       2      3     4       5        6
//!   app-1   app-2    db  cache  worker   migrate
//!   '- clients -'                        '- once
//! ```

use std::ops::RangeInclusive;

use crate::system::NodeNumber;

/// The services of a system, in the order of its manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stack {
    services: Vec<StackService>,
}

/// One service of a [`Stack`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StackService {
    /// The service's name in the manifest.
    pub name: String,
    /// The service's role in a run.
    pub duty: Duty,
    /// The services that must be ready before this service starts.
    pub depends_on: Vec<String>,
    /// The number of nodes; at least one.
    pub count: u8,
    /// The number of the service's first node. The others follow without a gap.
    first: NodeNumber,
    /// True for the only service of a system that names no services. Its nodes are named `n1`, `n2`
    /// and so on.
    is_numbered: bool,
}

/// The role of a service in a run. The nodes are numbered in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Duty {
    /// The service serves the clients.
    Clients,
    /// The service runs all the time, and is used only by other services, if at all.
    Backend,
    /// The service runs to completion during the start. No fault hits it.
    Once,
}

impl StackService {
    /// A service without dependencies. [`Stack::new`] gives its nodes their numbers.
    pub fn new(name: &str, duty: Duty, count: u8) -> StackService {
        StackService {
            name: name.to_owned(),
            duty,
            depends_on: Vec::new(),
            count,
            first: 1,
            is_numbered: false,
        }
    }

    /// The service's name, or `None` if it represents the `[node]` of a manifest or a built-in
    /// system.
    pub fn own_name(&self) -> Option<&str> {
        (!self.is_numbered).then_some(&self.name)
    }

    /// The header of the service's table, for messages.
    pub fn table_name(&self) -> String {
        self.own_name()
            .map_or("[node]".to_owned(), |name| format!("[service.{name}]"))
    }

    /// The numbers of the service's nodes.
    pub fn nodes(&self) -> RangeInclusive<NodeNumber> {
        self.first..=self.first + self.count - 1
    }

    /// The position of a node within this service, from 1.
    pub fn position_of(&self, node: NodeNumber) -> Option<u8> {
        self.nodes().contains(&node).then(|| node - self.first + 1)
    }

    /// The node at a position within this service, from 1.
    pub fn node_at(&self, position: u8) -> Option<NodeNumber> {
        self.nodes().nth(usize::from(position).checked_sub(1)?)
    }

    /// The names of the service's nodes. A single node has the name of the service.
    pub fn node_names(&self) -> Vec<String> {
        if self.is_numbered {
            return self.nodes().map(|node| format!("n{node}")).collect();
        }
        if self.count == 1 {
            return vec![self.name.clone()];
        }
        let positions = 1..=self.count;
        positions.map(|it| format!("{}-{it}", self.name)).collect()
    }
}

impl Stack {
    /// The maximum number of nodes in all services together.
    pub const NODES_MAX: u8 = 64;

    /// Numbers the nodes of these services. The error says why they cannot form a system.
    pub fn new(mut services: Vec<StackService>) -> Result<Stack, String> {
        let total: usize = services.iter().map(|it| usize::from(it.count)).sum();
        if total > Stack::NODES_MAX.into() {
            let most = Stack::NODES_MAX;
            return Err(format!(
                "expected at most {most} nodes in all services together, not {total}"
            ));
        }

        let mut by_duty: Vec<&mut StackService> = services.iter_mut().collect();
        by_duty.sort_by_key(|service| service.duty);
        let mut next = 1;
        for service in by_duty {
            service.first = next;
            next += service.count;
        }

        let stack = Stack { services };
        stack.check_names()?;
        Ok(stack)
    }

    /// Creates the stack of a system that names no services. It has a single service, with the
    /// system's name.
    pub fn of_nodes(name: &str, count: u8) -> Stack {
        let only = StackService {
            is_numbered: true,
            ..StackService::new(name, Duty::Clients, count)
        };
        Stack {
            services: vec![only],
        }
    }

    /// Refuses names that clash: a service `app-1` would be mistaken for the first node of `app`.
    fn check_names(&self) -> Result<(), String> {
        for service in self.services.iter().filter(|it| it.count > 1) {
            let mut names = service.node_names().into_iter();
            if let Some(name) = names.find(|name| self.service(name).is_some()) {
                let owner = &service.name;
                return Err(format!(
                    "`{name}` would name both a service and a node of {owner}; rename one of them"
                ));
            }
        }
        Ok(())
    }

    /// All services.
    pub fn services(&self) -> &[StackService] {
        &self.services
    }

    /// The services that run all the time.
    pub fn lasting_services(&self) -> impl Iterator<Item = &StackService> {
        self.services.iter().filter(|it| it.duty != Duty::Once)
    }

    /// The service with this name.
    pub fn service(&self, name: &str) -> Option<&StackService> {
        self.services.iter().find(|it| it.name == name)
    }

    /// The service to which a node belongs.
    pub fn service_of(&self, node: NodeNumber) -> Option<&StackService> {
        self.services.iter().find(|it| it.nodes().contains(&node))
    }

    /// The number of nodes with this duty or an earlier duty. These nodes have the lowest numbers.
    pub fn count_through(&self, duty: Duty) -> u8 {
        let services = self.services.iter().filter(|it| it.duty <= duty);
        services.map(|it| it.count).sum()
    }

    /// The name of a node, such as `db` or `app-2`.
    pub fn name_of(&self, node: NodeNumber) -> Option<String> {
        let service = self.service_of(node)?;
        let index = usize::from(service.position_of(node)? - 1);
        Some(service.node_names().swap_remove(index))
    }

    /// The node with this name.
    pub fn node(&self, name: &str) -> Option<NodeNumber> {
        self.services.iter().find_map(|service| {
            let mut nodes = service.nodes().zip(service.node_names());
            nodes.find(|(_, own)| own == name).map(|(node, _)| node)
        })
    }

    /// Resolves a name to one node, or to all nodes of a service. The error lists the services and
    /// nodes that run all the time.
    pub fn lasting_nodes(&self, name: &str) -> Result<Vec<NodeNumber>, String> {
        match (self.service(name), self.node(name)) {
            (Some(service), _) if service.duty == Duty::Once => {
                Err(format!("{name} runs only once, and no fault hits it"))
            }
            (Some(service), _) => Ok(service.nodes().collect()),
            (None, Some(node)) => Ok(vec![node]),
            (None, None) => Err(self.unknown_name(name)),
        }
    }

    fn unknown_name(&self, name: &str) -> String {
        let mut known = Vec::new();
        for service in self.lasting_services() {
            known.push(service.name.clone());
            known.extend(service.node_names());
        }
        // A single node has the name of its service.
        known.dedup();

        let known: Vec<&str> = known.iter().map(String::as_str).collect();
        match crate::did_you_mean::did_you_mean(name, &known) {
            Some(near) => format!("there is no service or node `{name}`; did you mean `{near}`?"),
            None => format!(
                "there is no service or node `{name}`; known: {}",
                known.join(", ")
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stack(services: &[(&str, Duty, u8)]) -> Result<Stack, String> {
        let service = |&(name, duty, count)| StackService::new(name, duty, count);
        Stack::new(services.iter().map(service).collect())
    }

    #[test]
    fn nodes_with_clients_come_first_and_those_that_run_once_last() {
        let shop = stack(&[
            ("db", Duty::Backend, 1),
            ("migrate", Duty::Once, 1),
            ("app", Duty::Clients, 2),
            ("worker", Duty::Backend, 1),
        ]);
        let shop = shop.unwrap();

        let names: Vec<String> = (1..=6).filter_map(|node| shop.name_of(node)).collect();
        assert_eq!(names, ["app-1", "app-2", "db", "worker", "migrate"]);
        assert_eq!(shop.count_through(Duty::Clients), 2);
        assert_eq!(shop.count_through(Duty::Backend), 4);

        assert_eq!(shop.lasting_nodes("app"), Ok(vec![1, 2]));
        assert_eq!(shop.lasting_nodes("app-2"), Ok(vec![2]));
        assert!(shop.lasting_nodes("migrate").unwrap_err().contains("once"));
        assert!(
            shop.lasting_nodes("wroker")
                .unwrap_err()
                .contains("`worker`?")
        );
    }

    #[test]
    fn no_name_means_two_things() {
        let clash = stack(&[("app", Duty::Clients, 2), ("app-1", Duty::Backend, 1)]);
        assert!(clash.unwrap_err().starts_with("`app-1` would name both"));
        assert!(stack(&[("app", Duty::Clients, 1), ("app-1", Duty::Backend, 1)]).is_ok());
    }
}
