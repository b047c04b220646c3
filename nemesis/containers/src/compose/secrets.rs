//! Finds the variables from `--set` that feed a secret of a Compose project.

use std::collections::BTreeMap;

use serde_json::Value as Json;
use tribunal_adapter::secrets::{PASSWORD_VARIABLES, is_password_in_url, url_password};

use super::schema::{Project, Service};

/// Returns the names of the variables that are secrets.
///
/// `has_default` says whether one of the project's files has a value for a variable. People keep
/// passwords out of those files, and pass them to a container's `environment`. So a variable that
/// goes there and has no default counts as a secret.
pub fn secret_variables(
    project: &Project,
    variables: &BTreeMap<String, String>,
    has_default: impl Fn(&str) -> bool,
) -> Vec<String> {
    let mut names = Vec::new();
    for (name, value) in variables {
        let services = || project.services.values();
        let mut receivers = services()
            .flat_map(variables_of)
            .filter(|(_, it)| it == value);
        let is_secret = is_in_secrets(project, name, value)
            || url_password(value).is_some()
            || services().any(|service| has_in_url(service, value))
            || receivers.any(|(key, _)| PASSWORD_VARIABLES.contains(&key) || !has_default(name));
        if is_secret {
            names.push(name.clone());
        }
    }
    names
}

fn is_in_secrets(project: &Project, name: &str, value: &str) -> bool {
    project.secrets.values().any(|secret| {
        secret.environment.as_deref() == Some(name) || secret.content.as_deref() == Some(value)
    })
}

/// Returns whether one of a service's arguments or variables has a URL with this password.
fn has_in_url(service: &Service, password: &str) -> bool {
    let arguments = service.entrypoint.iter().chain(&service.command).flatten();
    let values = variables_of(service).map(|(_, value)| value);
    let mut texts = arguments.map(String::as_str).chain(values);
    texts.any(|text| is_password_in_url(password, text))
}

/// Returns the names and values of a service's environment, and of the arguments of its build.
fn variables_of(service: &Service) -> impl Iterator<Item = (&str, &str)> {
    let environment = service.environment.iter();
    let environment = environment.filter_map(|(key, value)| Some((&**key, value.as_deref()?)));

    let arguments = service.build.as_ref().and_then(|build| build.get("args"));
    let arguments = arguments.and_then(Json::as_object).into_iter().flatten();
    environment.chain(arguments.filter_map(|(key, value)| Some((&**key, value.as_str()?))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_is_a_secret_if_it_feeds_one() {
        let project = serde_json::json!({
            "secrets": { "key": { "environment": "KEY" } },
            "services": { "app": {
                "image": "app:15",
                "environment": { "DB": "pg://me:pw@db", "SYNC": "always", "ROOT": "r", "PGPASSWORD": "p" },
                "build": { "args": { "INDEX": "https://me:token@host" } },
            } },
        });
        let project = serde_json::from_value(project).unwrap();
        let variables = [
            ("KEY", "k"),
            ("LOGIN", "pw"),
            ("NO_DEFAULT", "r"),
            ("PG", "p"),
            ("SYNC", "always"),
            ("TAG", "15"),
            ("TOKEN", "token"),
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let has_default = |name: &str| !["NO_DEFAULT", "TAG"].contains(&name);
        assert_eq!(
            secret_variables(&project, &variables.into(), has_default),
            ["KEY", "LOGIN", "NO_DEFAULT", "PG", "TOKEN"]
        );
    }
}
