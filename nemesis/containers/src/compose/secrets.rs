//! Finds the variables from `--set` that feed a secret of a Compose project.

use std::collections::BTreeMap;

use tribunal_adapter::secrets::{is_password_in_url, url_password};

use super::schema::Project;

/// Returns the names of the variables that are in the project's `secrets`, or that are or contain
/// the password of a URL.
pub fn secret_variables(project: &Project, variables: &BTreeMap<String, String>) -> Vec<String> {
    let is_secret = |(name, value): &(&String, &String)| {
        is_in_secrets(project, name, value)
            || url_password(value).is_some()
            || process_texts(project).any(|text| is_password_in_url(value, text))
    };
    let secrets = variables.iter().filter(is_secret);
    secrets.map(|(name, _)| name.clone()).collect()
}

fn is_in_secrets(project: &Project, name: &str, value: &str) -> bool {
    project.secrets.values().any(|secret| {
        secret.environment.as_deref() == Some(name) || secret.content.as_deref() == Some(value)
    })
}

/// Returns the arguments and the values of the variables of all services.
fn process_texts(project: &Project) -> impl Iterator<Item = &String> {
    project.services.values().flat_map(|service| {
        let arguments = service.entrypoint.iter().chain(&service.command).flatten();
        arguments.chain(service.environment.values().flatten())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_is_a_secret_if_it_feeds_one() {
        let project = serde_json::json!({
            "secrets": { "key": { "environment": "KEY" } },
            "services": { "app": { "environment": { "DB": "pg://me:pw@db", "SYNC": "always" } } },
        });
        let project = serde_json::from_value(project).unwrap();
        let variables = [("KEY", "k"), ("LOGIN", "pw"), ("SYNC", "always")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(
            secret_variables(&project, &variables.into()),
            ["KEY", "LOGIN"]
        );
    }
}
