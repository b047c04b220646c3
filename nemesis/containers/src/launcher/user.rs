//! Finds the user of a container in the container's own `/etc/passwd` and `/etc/group`.

use std::fs;
use std::path::Path;

use tribunal_nemesis::container_paths::{below, resolve_within};

#[derive(Debug, PartialEq, Eq)]
pub struct ContainerUser {
    pub id: u32,
    pub group: u32,
    /// All groups of the user, including `group`.
    pub groups: Vec<u32>,
    pub home: String,
}

/// The lines of `/etc/passwd` or `/etc/group`, split into fields. The name, a password and the id
/// come first.
struct AccountFile<'a>(Vec<Vec<&'a str>>);

impl<'a> AccountFile<'a> {
    fn parse(text: &'a str) -> AccountFile<'a> {
        let lines = text.lines().map(|line| line.split(':').collect::<Vec<_>>());
        AccountFile(lines.filter(|fields| fields.len() >= 4).collect())
    }

    fn find(&self, name_or_id: &str) -> Option<&[&'a str]> {
        let found = self
            .0
            .iter()
            .find(|it| it[0] == name_or_id || it[2] == name_or_id);
        found.map(Vec::as_slice)
    }

    /// Returns the id for a name. A number is accepted even if the file has no line for it.
    fn id_of(&self, name_or_id: &str, kind: &str) -> Result<u32, String> {
        let id = self.find(name_or_id).map_or(name_or_id, |fields| fields[2]);
        id.parse()
            .map_err(|_| format!("the image has no {kind} `{name_or_id}`"))
    }
}

impl ContainerUser {
    /// Looks up `written`, which is `USER` or `USER:GROUP`, in the container's files below `root`.
    pub fn find(
        root: &Path,
        written: &str,
        added_groups: &[String],
    ) -> Result<ContainerUser, String> {
        let read = |path: &str| {
            let file = below(root, &resolve_within(root, Path::new(path)));
            String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned()
        };
        ContainerUser::find_in(
            &read("/etc/passwd"),
            &read("/etc/group"),
            written,
            added_groups,
        )
    }

    fn find_in(
        users: &str,
        groups: &str,
        written: &str,
        added_groups: &[String],
    ) -> Result<ContainerUser, String> {
        let (users, groups) = (AccountFile::parse(users), AccountFile::parse(groups));
        let (user, given_group) = written.split_once(':').unwrap_or((written, ""));
        let user = if user.is_empty() { "0" } else { user };
        let line = users.find(user);

        let group = match given_group {
            "" => line.and_then(|fields| fields[3].parse().ok()).unwrap_or(0),
            given => groups.id_of(given, "group")?,
        };

        // An explicit group replaces the groups that list the user as a member.
        let mut all = vec![group];
        if let Some(name) = line
            .map(|fields| fields[0])
            .filter(|_| given_group.is_empty())
        {
            let with_user = groups
                .0
                .iter()
                .filter(|it| it[3].split(',').any(|member| member == name));
            all.extend(with_user.filter_map(|fields| fields[2].parse::<u32>().ok()));
        }
        for added in added_groups {
            all.push(groups.id_of(added, "group")?);
        }
        all.sort_unstable();
        all.dedup();

        Ok(ContainerUser {
            id: users.id_of(user, "user")?,
            group,
            groups: all,
            home: line
                .and_then(|fields| fields.get(5))
                .unwrap_or(&"/")
                .to_string(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(written: &str, added: &[&str]) -> Result<String, String> {
        let users = "root:x:0:0::/root:/bin/sh\ndb:x:70:71::/var/db:/bin/sh\n";
        let groups = "root:x:0:\ndb:x:71:\ncerts:x:90:web,db\n";
        let added: Vec<String> = added.iter().map(|it| it.to_string()).collect();

        let user = ContainerUser::find_in(users, groups, written, &added)?;
        Ok(format!(
            "{} {} {:?} {}",
            user.id, user.group, user.groups, user.home
        ))
    }

    #[test]
    fn a_user_has_the_groups_of_its_image() {
        assert_eq!(find("", &[]).unwrap(), "0 0 [0] /root");
        assert_eq!(find("70", &[]).unwrap(), "70 71 [71, 90] /var/db");
        assert_eq!(find("db:root", &["5"]).unwrap(), "70 0 [0, 5] /var/db");
        assert_eq!(find("1234", &["certs"]).unwrap(), "1234 0 [0, 90] /");
        assert_eq!(find("web", &[]).unwrap_err(), "the image has no user `web`");
    }
}
