//! The key `limits` of a campaign file. It overrides the manifest's time limits, such as those for
//! a start and a recovery. That helps with a system whose manifest is shipped or belongs to others.

use serde::Deserialize;
use tribunal_adapter::manifest_schema::LimitsTable;
use tribunal_catalog::SystemInfo;
use tribunal_terminal::units::Time;

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(transparent)]
pub struct CampaignLimits(LimitsTable);

impl CampaignLimits {
    pub fn apply_to(&self, info: SystemInfo) -> anyhow::Result<SystemInfo> {
        if self.0 == LimitsTable::default() {
            return Ok(info);
        }
        if info.manifest().is_none() {
            let name = &info.name;
            refuse!(
                "`limits` is for systems with a manifest, and {name} is built in; remove that key"
            );
        }
        Ok(info.with_limits(&self.0))
    }

    /// Returns the lines for these limits in a campaign file.
    pub fn lines(&self) -> Vec<String> {
        let LimitsTable {
            start,
            restart,
            probe,
            recovery,
            settle,
        } = self.0;
        let all = [
            ("start", start),
            ("restart", restart),
            ("probe", probe),
            ("recovery", recovery),
            ("settle", settle),
        ];

        let mut lines = Vec::new();
        for (name, limit) in all {
            lines.extend(limit.map(|it| format!("limits.{name} = \"{}\"", Time(it.0))));
        }
        lines
    }
}
