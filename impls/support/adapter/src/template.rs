//! Texts with placeholders for the names and addresses of nodes. A manifest uses them in its
//! commands, files and environment variables.
//!
//! | placeholder | value |
//! |---|---|
//! | `{node}`, `{number}`, `{index}` | the node: `n1`, `1`, `0` |
//! | `{address}`, `{port}` | its address, and its port for clients |
//! | `{host}` | its host name |
//! | `{n2}` | the address at which this node reaches another one |
//! | `{host@n2}`, `{data@n2}`, … | its other placeholders |
//! | `{peers}` | all nodes, `n1=ADDRESS,n2=ADDRESS` |
//! | `{peers:…}` | the text after the colon, once for each node, separated by commas |
//! | `{others:…}` | like `{peers:…}`, for all nodes except this one |
//! | `{lines:…}` | the text after the colon, once for each node, on separate lines |
//! | `{peers(;):…}` | a list with the separator in parentheses |
//! | `{split:…}` | as a whole argument: one argument for each word after the colon |
//! | `{peers@etcd}`, `{peers@etcd:…}`, `{lines@etcd:…}` | these lists for the nodes of another service |
//! | `{address@db}` | the address of the first node of a service |
//! | `{data}` | its data folder |
//! | `{folder}` | its working directory, which has its files |
//! | `{run}` | the folder of the run |
//! | `{here}` | the folder of the manifest |
//! | `{tribunal}` | this program |
//!
//! The text after a list's colon may use the name, numbers, address, port, host and folders of the
//! listed node. Within a service, lists and numbers refer to the nodes of that service: `{node}` is
//! `app-2`, and its `{number}` is 2. `{{word}}` gives the text `{word}`. Any other brace is plain
//! text. A path with unusual characters may be replaced by a link to it (`plain_path`).
//!
//! `Template::parse` splits a text into `Token`s, and `fill` replaces them with the values that a
//! `TemplateContext` looks up. Two nodes matter for that. The *own* node is the one that the text
//! is for. The *subject* is the node that `{node}`, `{address}` and the like describe. That is the
//! own node too, except within a list and in `{host@n2}`. For example, when n2 fills
//! `{others:{address}}`, the subjects are n1 and then n3, each with the address that n2 uses for
//! it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use crate::manifest_schema::Nodes;
use crate::plain_path::{is_code, plain_text, project_text, project_text_before};
use crate::system::{NodeNumber, NodePlan};
use crate::toml_fields::parsed_from_text;

/// A text with placeholders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Template {
    tokens: Vec<Token>,
    /// True if the whole text is enclosed in `{split:…}`.
    is_split: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Token {
    Text(String),
    Node,
    Number,
    Index,
    Address,
    Port,
    Host,
    /// `{n2}`, with the node's number within its service.
    AddressOf(NodeNumber),
    /// `{address@db}`.
    AddressOfService(String),
    /// `{host@n2}`: the node's number within its service, and one of [`NODE_PLACEHOLDERS`].
    OfNode(NodeNumber, Template),
    Each(NodeList),
    Data,
    Folder,
    Run,
    Here,
    Tribunal,
}

/// A placeholder that repeats a text for several nodes, such as `{peers:…}`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct NodeList {
    /// The service whose nodes are listed, or `None` for the node's own service.
    service: Option<String>,
    skips_self: bool,
    between: String,
    /// The text that is filled in for each node.
    item: Template,
}

/// A node, with the address at which the own node reaches it.
type NodeWithAddress = (NodeNumber, String);

/// The placeholders, apart from the address, that can refer to another node, as in `{host@n2}`.
pub const NODE_PLACEHOLDERS: [&str; 7] =
    ["node", "number", "index", "port", "host", "data", "folder"];

/// The placeholder that an error message offers for a text without a node. `{tribunal}` is allowed
/// there too.
const ANYWHERE: &str = "{here}";

/// The values of placeholders.
#[derive(Clone, Copy, Debug)]
pub struct TemplateContext<'a> {
    /// The addresses and folders of the node that the text is for, if there is one.
    pub plan: Option<&'a NodePlan>,
    /// The manifest's folder. A relative path is within the folder of the run.
    pub here: &'a Path,
    /// The manifest's description of the nodes: their host names, their addresses if they run
    /// elsewhere, or the list of services (the *stack*).
    pub nodes: Option<&'a Nodes>,
}

impl TemplateContext<'_> {
    /// The host and port at which the node is reached. The default `port` is its first port.
    pub fn reach(&self, port: Option<u16>) -> Option<(String, u16)> {
        let plan = self.plan?;
        // `place` is the node's address in the manifest, if the node runs elsewhere.
        let place = self.nodes.and_then(|nodes| nodes.place(plan.node));
        let at = plan.client_listen;
        let host = place.map_or_else(|| at.ip().to_string(), |place| place.host.clone());
        let port = port.or(place.and_then(|place| place.port));
        Some((host, port.unwrap_or(at.port())))
    }

    /// The value of `{here}`.
    pub(crate) fn manifest_folder(&self) -> PathBuf {
        match self.plan {
            Some(plan) => plan.run_folder().join(self.here),
            // A driver runs in the folder of the run.
            None => self.here.to_owned(),
        }
    }

    /// The address of every node, as this node should use it.
    fn addresses(&self, plan: &NodePlan) -> BTreeMap<NodeNumber, String> {
        let others = plan.peers.iter().map(|(node, at)| (*node, at.ip()));
        let all = others.chain([(plan.node, plan.client_listen.ip())]);
        all.map(|(node, ip)| (node, self.address(node, ip)))
            .collect()
    }

    /// The nodes of a service with their addresses. Without a name, the service is the node's own.
    fn addresses_in(&self, service: Option<&str>, plan: &NodePlan) -> Vec<NodeWithAddress> {
        let mut nodes = self.addresses(plan);
        if let Some((stack, own)) = self.nodes.and_then(Nodes::in_stack) {
            let service = service.map_or(Some(own), |name| stack.service(name));
            nodes.retain(|node, _| service.is_some_and(|it| it.nodes().contains(node)));
        }
        nodes.into_iter().collect()
    }

    /// The address of the node at a position within a service, from 1. Empty without such a node.
    fn address_at(&self, service: Option<&str>, position: u8, plan: &NodePlan) -> String {
        let mut nodes = self.addresses_in(service, plan).into_iter();
        let found = nodes.find(|(node, _)| self.number_of(*node) == position);
        found.map(|(_, address)| address).unwrap_or_default()
    }

    /// The port at which this node reaches the first port of a node.
    fn port_of(&self, node: NodeNumber, plan: &NodePlan) -> u16 {
        let given = self.nodes.and_then(|nodes| nodes.place(node)?.port);
        given.unwrap_or(plan.peers.get(&node).unwrap_or(&plan.client_listen).port())
    }

    /// The data folder of a node. The folders of all nodes are next to each other.
    fn data_of(&self, node: NodeNumber, plan: &NodePlan) -> PathBuf {
        if node == plan.node {
            return plan.data.clone();
        }

        let stack = self.nodes.and_then(Nodes::in_stack);
        let name = stack.and_then(|(stack, _)| stack.name_of(node));
        let name = name.unwrap_or_else(|| node.to_string());
        plan.run_folder().join("nodes").join(name).join("data")
    }

    /// The node that the text is for, with its address.
    fn own_node(&self) -> Option<NodeWithAddress> {
        let plan = self.plan?;
        self.addresses(plan).remove_entry(&plan.node)
    }

    /// The nodes of a list, with their addresses.
    fn nodes_of(&self, list: &NodeList, plan: &NodePlan) -> Vec<NodeWithAddress> {
        let mut nodes = self.addresses_in(list.service.as_deref(), plan);
        nodes.retain(|(node, _)| !list.skips_self || *node != plan.node);
        nodes
    }

    fn name_of(&self, node: NodeNumber) -> String {
        let stack = self.nodes.and_then(Nodes::in_stack);
        let name = stack.and_then(|(stack, _)| stack.name_of(node));
        name.unwrap_or_else(|| format!("n{node}"))
    }

    /// The number of a node within its service.
    fn number_of(&self, node: NodeNumber) -> u8 {
        let stack = self.nodes.and_then(Nodes::in_stack);
        let position = stack.and_then(|(stack, _)| stack.service_of(node)?.position_of(node));
        position.unwrap_or(node)
    }

    /// The address of a node: its address in the manifest if it runs elsewhere, and otherwise `ip`.
    pub(crate) fn address(&self, node: NodeNumber, ip: IpAddr) -> String {
        let place = self.nodes.and_then(|nodes| nodes.place(node));
        place.map_or_else(|| ip.to_string(), |place| place.text.clone())
    }
}

impl Template {
    /// Parses a text. An unknown placeholder is an error.
    pub fn parse(text: &str) -> Result<Template, String> {
        Template::parse_within(text, None)
    }

    /// Parses a text, which is the item of the list with the name `list`, if there is one.
    fn parse_within(text: &str, list: Option<&str>) -> Result<Template, String> {
        let mut tokens = Vec::new();
        let mut plain = String::new();
        let to_split = strip_split(text);
        let mut rest = to_split.unwrap_or(text);
        while let Some(brace) = rest.find('{') {
            plain += &rest[..brace];
            rest = &rest[brace..];
            let (token, length) = parse_token(rest, list)?;
            match token {
                Token::Text(text) => plain += &text,
                token => {
                    if !plain.is_empty() {
                        tokens.push(Token::Text(std::mem::take(&mut plain)));
                    }
                    tokens.push(token);
                }
            }
            rest = &rest[length..];
        }
        plain += rest;
        if !plain.is_empty() || tokens.is_empty() {
            tokens.push(Token::Text(plain));
        }
        Ok(Template {
            tokens,
            is_split: to_split.is_some(),
        })
    }

    /// Returns whether the text can be filled in without any node: it has no placeholder except
    /// `{here}` and `{tribunal}`.
    ///
    /// This is not the opposite of `is_for_one`. Neither holds for `{run}` or `{n2}`, which do not
    /// describe the own node, but take their values from its `NodePlan`.
    pub fn is_for_all(&self) -> bool {
        let needs_no_node =
            |token: &Token| matches!(token, Token::Text(_) | Token::Here | Token::Tribunal);
        self.tokens.iter().all(needs_no_node)
    }

    /// Returns whether the text describes the node that it is filled in for, or leaves it out of a
    /// list.
    pub fn is_for_one(&self) -> bool {
        let about_one = |token: &Token| match token {
            Token::Node | Token::Number | Token::Address | Token::Host => true,
            Token::Index | Token::Port | Token::Data | Token::Folder => true,
            Token::Each(list) => list.skips_self,
            Token::Text(_) | Token::AddressOf(_) | Token::AddressOfService(_) => false,
            Token::OfNode(..) | Token::Run | Token::Here | Token::Tribunal => false,
        };
        self.tokens.iter().any(about_one)
    }

    /// The highest node that the text names, as in `{n3}`.
    pub fn highest_node(&self) -> Option<NodeNumber> {
        let named = self.tokens.iter().filter_map(|token| match token {
            Token::AddressOf(node) | Token::OfNode(node, _) => Some(*node),
            _ => None,
        });
        named.max()
    }

    /// The services that the text names, as in `{peers@etcd}`.
    pub fn services(&self) -> impl Iterator<Item = &str> {
        self.tokens.iter().filter_map(|token| match token {
            Token::AddressOfService(name) => Some(name.as_str()),
            Token::Each(list) => list.service.as_deref(),
            _ => None,
        })
    }

    /// Returns whether the text uses the host name of a node.
    pub fn has_host(&self) -> bool {
        self.tokens.iter().any(|token| match token {
            Token::Each(list) => list.item.has_host(),
            Token::OfNode(_, item) => item.has_host(),
            token => *token == Token::Host,
        })
    }

    /// Replaces all placeholders.
    pub fn fill(&self, context: TemplateContext<'_>) -> String {
        self.expand(context, context.own_node().as_ref(), self.is_code())
    }

    /// Returns whether a program may parse the text around the placeholders, as a shell would.
    fn is_code(&self) -> bool {
        self.tokens.iter().any(|token| match token {
            Token::Text(text) => is_code(text),
            Token::Each(list) => is_code(&list.between) || list.item.is_code(),
            _ => false,
        })
    }

    /// Returns the arguments that the text gives in a command: one, or any number for `{split:…}`.
    pub fn fill_arguments(&self, context: TemplateContext<'_>) -> Vec<String> {
        if !self.is_split {
            return vec![self.fill(context)];
        }

        let mut words = vec![String::new()];
        self.split_into(&mut words, context, context.own_node().as_ref());
        words.retain(|word| !word.is_empty());
        words
    }

    /// Like `expand`, but appends to `words`, and begins a new word at each space in the text.
    fn split_into(
        &self,
        words: &mut Vec<String>,
        context: TemplateContext<'_>,
        subject: Option<&NodeWithAddress>,
    ) {
        for token in &self.tokens {
            if let (Token::Each(list), Some(plan)) = (token, context.plan) {
                for (position, node) in context.nodes_of(list, plan).iter().enumerate() {
                    if position > 0 {
                        let can_split = true;
                        extend_words(words, &list.between, can_split);
                    }
                    list.item.split_into(words, context, Some(node));
                }
                continue;
            }

            let part = Template {
                tokens: vec![token.clone()],
                is_split: false,
            };
            // Split only literal text, so that a space in a folder's name does not separate
            // arguments.
            let can_split = matches!(token, Token::Text(_));
            let is_in_code = false;
            extend_words(words, &part.expand(context, subject, is_in_code), can_split);
        }
    }

    /// Replaces the placeholders that do not depend on a node.
    pub fn fill_without_node(&self, here: &Path) -> String {
        let (plan, nodes) = (None, None);
        self.fill(TemplateContext { plan, here, nodes })
    }

    /// Replaces all placeholders, with `subject` as the node that `{node}` and the like describe.
    fn expand(
        &self,
        context: TemplateContext<'_>,
        subject: Option<&NodeWithAddress>,
        is_in_code: bool,
    ) -> String {
        let mut text = String::new();
        let mut tokens = self.tokens.iter().peekable();
        while let Some(token) = tokens.next() {
            if let (Token::Here, Some(Token::Text(after))) = (token, tokens.peek())
                && is_in_code
            {
                text += &project_text_before(&context.manifest_folder(), after);
                tokens.next();
                continue;
            }

            text += &match (token, context.plan, subject) {
                (Token::Text(plain), ..) => plain.clone(),
                (Token::Here, ..) => project_text(&context.manifest_folder(), is_in_code),
                (Token::Tribunal, ..) => {
                    let program = std::env::current_exe().unwrap_or_default();
                    project_text(&program, is_in_code)
                }
                (Token::Node, _, Some((node, _))) => context.name_of(*node),
                (Token::Number, _, Some((node, _))) => context.number_of(*node).to_string(),
                (Token::Index, _, Some((node, _))) => (context.number_of(*node) - 1).to_string(),
                (Token::Port, Some(plan), Some((node, _))) => {
                    context.port_of(*node, plan).to_string()
                }
                (Token::Address, _, Some((_, address))) => address.clone(),
                (Token::Host, _, Some((node, _))) => {
                    context.nodes.unwrap_or(&Nodes::default()).host(*node)
                }
                (Token::Run, Some(plan), _) => plain_text(plan.run_folder()),
                (Token::AddressOf(node), Some(plan), _) => context.address_at(None, *node, plan),
                (Token::AddressOfService(name), Some(plan), _) => {
                    context.address_at(Some(name), 1, plan)
                }
                (Token::OfNode(number, item), Some(plan), _) => {
                    let mut nodes = context.addresses_in(None, plan).into_iter();
                    let named = nodes.find(|(node, _)| context.number_of(*node) == *number);
                    item.expand(context, named.as_ref(), is_in_code)
                }
                (Token::Data, Some(plan), Some((node, _))) => {
                    plain_text(&context.data_of(*node, plan))
                }
                (Token::Folder, Some(plan), Some((node, _))) => {
                    let data = context.data_of(*node, plan);
                    let folder = data.parent().unwrap_or(&data);
                    plain_text(folder)
                }
                (Token::Each(list), Some(plan), _) => {
                    let nodes = context.nodes_of(list, plan).into_iter();
                    let each = nodes.map(|node| list.item.expand(context, Some(&node), is_in_code));
                    each.collect::<Vec<String>>().join(&list.between)
                }
                // The placeholder needs a node, and there is none. The manifest's checks refuse
                // this case.
                (_, None, _) | (_, _, None) => String::new(),
            };
        }
        text
    }
}

/// Appends a text to the last word. If `can_split`, each space in the text begins a new word.
fn extend_words(words: &mut Vec<String>, text: &str, can_split: bool) {
    for character in text.chars() {
        if can_split && character.is_whitespace() {
            words.push(String::new());
        } else if let Some(word) = words.last_mut() {
            word.push(character);
        }
    }
}

/// Parses the token at the start of a text that begins with a brace. Returns the token and its
/// length. `list` is the name of the list that contains the text.
fn parse_token(text: &str, list: Option<&str>) -> Result<(Token, usize), String> {
    // The length of the name that a text begins with, if there is one and something follows it.
    let name_length = |text: &str| {
        let end = text.find(|c: char| !c.is_ascii_lowercase() && !c.is_ascii_digit());
        end.filter(|end| *end > 0)
    };
    // Anything that does not look like a placeholder leaves the brace as plain text.
    let brace = Ok((Token::Text("{".to_owned()), 1));

    // `{{word}}` is the escape for `{word}`.
    if let Some(inner) = text.strip_prefix("{{") {
        return match name_length(inner) {
            Some(end) if inner[end..].starts_with("}}") => {
                Ok((Token::Text(format!("{{{}}}", &inner[..end])), end + 4))
            }
            _ => brace,
        };
    }

    let inner = &text[1..];
    let Some(end) = name_length(inner) else {
        return brace;
    };
    // The general form is `{name@service(separator):text}`, and only the name is required.
    let (name, behind) = inner.split_at(end);
    let (service, behind) = split_service(behind);
    let (separator, behind) = split_separator(behind);
    // The length up to the colon or the closing brace.
    let head_length = text.len() - behind.len();

    if let Some(item_text) = behind.strip_prefix(':') {
        let (skips_self, between) = match name {
            "peers" => (false, ","),
            "others" => (true, ","),
            "lines" => (false, "\n"),
            _ => return brace,
        };
        // Refuse a nested list before its item is parsed, because deep nesting would overflow the
        // stack.
        if let Some(outer) = list {
            return Err(list_item_error(outer));
        }
        let length = closing_brace(item_text).ok_or(format!("expected a }} after {{{name}:"))?;
        let item = Template::parse_within(&item_text[..length], Some(name))?;
        if item.is_split || !item.tokens.iter().all(is_allowed_in_list) {
            return Err(list_item_error(name));
        }
        let each = Token::Each(NodeList {
            service: service.map(str::to_owned),
            skips_self,
            between: separator.unwrap_or(between).to_owned(),
            item,
        });
        // The colon and the closing brace take one byte each.
        return Ok((each, head_length + 1 + length + 1));
    }

    if separator.is_some() || !behind.starts_with('}') {
        return brace;
    }
    let token = match (name, service) {
        (_, None) => parse_placeholder(name)?,
        ("address", Some(service)) => Token::AddressOfService(service.to_owned()),
        ("peers", Some(service)) => {
            parse_token(&format!("{{peers@{service}:{{node}}={{address}}}}"), None)?.0
        }
        // In `{host@n2}`, a node follows the `@`, and not a service.
        (_, Some(other))
            if NODE_PLACEHOLDERS.contains(&name)
                && let Ok(Token::AddressOf(node)) = parse_placeholder(other) =>
        {
            Token::OfNode(node, Template::parse(&format!("{{{name}}}"))?)
        }
        // Any other text with an `@`, such as an email address, is plain text.
        (_, Some(_)) => return brace,
    };
    Ok((token, head_length + 1))
}

fn list_item_error(list: &str) -> String {
    format!(
        "expected only {{node}}, {{number}}, {{index}}, {{address}}, {{port}}, {{host}}, {{data}}, \
         {{folder}}, {{run}}, {{here}} and {{tribunal}} within {{{list}:…}}"
    )
}

/// Takes `@NAME` from the beginning of a text.
fn split_service(text: &str) -> (Option<&str>, &str) {
    let Some(rest) = text.strip_prefix('@') else {
        return (None, text);
    };
    let is_in_name = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    let (name, behind) = rest.split_at(rest.find(|c| !is_in_name(c)).unwrap_or(rest.len()));
    (Some(name), behind)
}

/// Takes `(SEPARATOR)` from the beginning of a text.
fn split_separator(text: &str) -> (Option<&str>, &str) {
    match text.strip_prefix('(').and_then(|rest| rest.split_once(')')) {
        Some((separator, behind)) => (Some(separator), behind),
        None => (None, text),
    }
}

/// Returns the inside of `{split:…}`, if that is the whole text. Anywhere else, it may be a shell's
/// `${split:-1}`.
fn strip_split(text: &str) -> Option<&str> {
    let rest = text.strip_prefix("{split:")?;
    match rest.split_at(closing_brace(rest)?) {
        (inside, "}") => Some(inside),
        _ => None,
    }
}

/// Returns whether a token is allowed within a list of nodes.
fn is_allowed_in_list(token: &Token) -> bool {
    matches!(
        token,
        Token::Text(_)
            | Token::Node
            | Token::Number
            | Token::Index
            | Token::Port
            | Token::Address
            | Token::Host
            | Token::Data
            | Token::Folder
            | Token::Run
            | Token::Here
            | Token::Tribunal
    )
}

/// Parses the name between two braces.
fn parse_placeholder(name: &str) -> Result<Token, String> {
    let found = match name {
        "node" => Token::Node,
        "number" => Token::Number,
        "index" => Token::Index,
        "address" => Token::Address,
        "port" => Token::Port,
        "host" => Token::Host,
        "run" => Token::Run,
        "data" => Token::Data,
        "folder" => Token::Folder,
        "here" => Token::Here,
        "tribunal" => Token::Tribunal,
        "peers" => parse_token("{peers:{node}={address}}", None)?.0,
        _ => match name.strip_prefix('n').map(str::parse) {
            Some(Ok(node)) if node > 0 => Token::AddressOf(node),
            _ => {
                return Err(format!(
                    "unknown placeholder `{{{name}}}`, expected one of {{node}}, {{number}}, \
                     {{index}}, {{address}}, {{port}}, {{host}}, {{peers}}, {{n1}}, {{data}}, {{folder}}, \
                     {{run}}, {{here}}; to write the text itself, double the braces: {{{{{name}}}}}"
                ));
            }
        },
    };
    Ok(found)
}

/// Finds the matching closing brace. `text` begins after the opening brace.
fn closing_brace(text: &str) -> Option<usize> {
    let mut depth = 0;
    for (at, character) in text.char_indices() {
        match character {
            '{' => depth += 1,
            '}' if depth == 0 => return Some(at),
            '}' => depth -= 1,
            _ => {}
        }
    }
    None
}

parsed_from_text!(Template, Template::parse);

/// A text that does not belong to a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GlobalTemplate(Template);

impl GlobalTemplate {
    /// Parses a text. An unknown placeholder is an error, and so is a placeholder for a node. Such
    /// texts are in a driver's command, and a driver learns the nodes from its first request,
    /// `hello`.
    pub fn parse(text: &str) -> Result<GlobalTemplate, String> {
        let template = Template::parse(text)?;
        match template.is_for_all() {
            true => Ok(GlobalTemplate(template)),
            false => Err(format!(
                "expected no placeholder here except {ANYWHERE}: the driver receives the nodes with `hello`"
            )),
        }
    }

    /// Replaces all placeholders.
    pub fn fill(&self, here: &Path) -> String {
        self.0.fill_without_node(here)
    }

    /// See [`Template::fill_arguments`].
    pub fn fill_arguments(&self, here: &Path) -> Vec<String> {
        self.0.fill_arguments(TemplateContext {
            plan: None,
            here,
            nodes: None,
        })
    }
}

parsed_from_text!(GlobalTemplate, GlobalTemplate::parse);

#[doc(hidden)] // former names
pub use self::{GlobalTemplate as Common, TemplateContext as Surroundings};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deeply_nested_lists_are_refused() {
        let text = "{peers:".repeat(20_000) + &"}".repeat(20_000);
        assert_eq!(Template::parse(&text), Err(list_item_error("peers")));
    }

    /// Fills in a text for n2, and returns the arguments with `|` between them.
    fn filled(text: &str) -> Result<String, String> {
        let plan = NodePlan {
            node: 2,
            peer_listen: "127.1.0.2:7000".parse().unwrap(),
            client_listen: "127.1.0.2:7000".parse().unwrap(),
            peers: [
                (1, "127.1.2.1:7000".parse().unwrap()),
                (3, "127.1.2.3:7000".parse().unwrap()),
            ]
            .into(),
            data: "/run/nodes/2/data".into(),
            cluster: "blue".into(),
            trace: None,
        };
        let context = TemplateContext {
            plan: Some(&plan),
            here: Path::new("/my kv"),
            nodes: None,
        };
        Template::parse(text).map(|template| template.fill_arguments(context).join("|"))
    }

    #[test]
    fn placeholders_give_way_to_what_they_stand_for() {
        for (text, expected) in [
            ("", ""),
            ("plain", "plain"),
            ("--name={node}/{number}", "--name=n2/2"),
            ("{address}:7000", "127.1.0.2:7000"),
            ("{peers}", "n1=127.1.2.1,n2=127.1.0.2,n3=127.1.2.3"),
            (
                "{peers:{node}=http://{address}:2380}!",
                "n1=http://127.1.2.1:2380,n2=http://127.1.0.2:2380,n3=http://127.1.2.3:2380!",
            ),
            ("{others:{address}}", "127.1.2.1,127.1.2.3"),
            ("{index} {port} {peers:{index}}", "1 7000 0,1,2"),
            ("{others(; ):{node}:{port}}", "n1:7000; n3:7000"),
            ("{peers(:):{index}} {peers():{index}}", "0:1:2 012"),
            ("{split: --dir  {here}/{node} }", "--dir|/my kv/n2"),
            ("{split:{others( ):-p {node}}}", "-p|n1|-p|n3"),
            ("{others:{data}}", "/run/nodes/1/data,/run/nodes/3/data"),
            (
                "{others:{run} {folder}}",
                "/run /run/nodes/1,/run /run/nodes/3",
            ),
            (
                "{split:{others( ):-d {here}/{node}}}",
                "-d|/my kv/n1|-d|/my kv/n3",
            ),
            ("{lines:{number}}", "1\n2\n3"),
            ("{host} {others:{host}} {run}", "n2 n1,n3 /run"),
            ("{n1} {n2} {n9}", "127.1.2.1 127.1.0.2 "),
            (
                "{data}:{folder}:{here}",
                "/run/nodes/2/data:/run/nodes/2:/my kv",
            ),
        ] {
            assert_eq!(filled(text).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn other_braces_are_text() {
        for text in [
            "{",
            "}",
            "{}",
            "${HOME}",
            r#"{"a": {"b": 1}}"#,
            "jetstream { store: x }",
            "{a: 1}",
            "${split:-a b}",
            "{split:a} {split:b}",
            "{print(1)}",
        ] {
            assert_eq!(filled(text).unwrap(), text);
        }
        assert_eq!(filled("{{node}} {{x}}").unwrap(), "{node} {x}");
    }

    #[test]
    fn an_unknown_placeholder_is_refused_with_a_hint() {
        let error = filled("--id {id}").unwrap_err();
        assert!(error.starts_with("unknown placeholder `{id}`"), "{error}");
        assert!(error.ends_with("braces: {{id}}"), "{error}");
        assert!(filled("{peers:{address}").is_err());
        assert!(filled("{peers:{peers}}").is_err());
    }
}
