//! `/config` and `/mode`: the settings of a subject, and their defaults.

use axum::Json;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use flotilla_api_json::SchemaMetadataBody;
use flotilla_client::Client;
use flotilla_client::internal::subjects::{
    ConfigureSubjectRequest, DescribeSubjectRequest, SubjectSettings, call,
};
use flotilla_types::{CompatibilityLevel, SubjectMode, SubjectName};
use serde::{Deserialize, Serialize};

use super::errors::{Number, RegistryError, required};
use super::metadata::{self, MetadataField};
use super::parameters::{DEFAULT_CONTEXT, Parameters, subject_name};
use super::unsupported::{UnsupportedField, refusal, refuse_fields};
use crate::extract::{Caller, InBody, InPath};
use crate::state::HttpState;

/// Confluent's message, which scripts compare.
const INVALID_LEVEL: &str = "Invalid compatibility level. Valid values are none, backward, forward, full, \
                             backward_transitive, forward_transitive, and full_transitive";

/// The subject in the path. `None` stands for the defaults.
pub(super) struct Scope(Option<SubjectName>);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ConfigRequest {
    compatibility: Option<String>,
    /// The name in responses, which clients send back.
    compatibility_level: Option<String>,
    normalize: Option<bool>,
    validate_new_schemas: Option<bool>,
    alias: UnsupportedField,
    alias_for_deks: UnsupportedField,
    compatibility_group: UnsupportedField,
    compatibility_policy: UnsupportedField,
    default_metadata: MetadataField,
    override_metadata: MetadataField,
    default_rule_set: UnsupportedField,
    override_rule_set: UnsupportedField,
    validate_fields: UnsupportedField,
    validate_rules: UnsupportedField,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ConfigBody {
    compatibility_level: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    normalize: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    default_metadata: Option<SchemaMetadataBody>,
    #[serde(skip_serializing_if = "Option::is_none")]
    override_metadata: Option<SchemaMetadataBody>,
}

/// The settings that a request has changed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ChangeBody {
    #[serde(skip_serializing_if = "Option::is_none")]
    compatibility: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    normalize: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    default_metadata: Option<SchemaMetadataBody>,
    #[serde(skip_serializing_if = "Option::is_none")]
    override_metadata: Option<SchemaMetadataBody>,
}

#[derive(Deserialize, Serialize)]
pub(super) struct ModeBody {
    mode: Option<String>,
}

/// The settings of a scope itself, and those that it inherits.
struct Settings {
    own: SubjectSettings,
    defaults: SubjectSettings,
}

pub(super) async fn config(
    Caller(caller): Caller,
    scope: Scope,
    parameters: Parameters,
) -> Result<Json<ConfigBody>, RegistryError> {
    let settings = scope.read(&caller.client).await?;
    if let Some(subject) = &scope.0
        && !settings.has_config()
        && !parameters.flag("defaultToGlobal")?
    {
        let message =
            format!("Subject '{subject}' does not have subject-level compatibility configured");
        return Err(RegistryError::new(Number::NoCompatibility, message));
    }
    Ok(Json(settings.into_config()?))
}

pub(super) async fn set_config(
    Caller(caller): Caller,
    scope: Scope,
    InBody(body): InBody<ConfigRequest>,
) -> Result<Json<ChangeBody>, RegistryError> {
    let set = body.into_settings()?;
    let change = ChangeBody {
        compatibility: set.compatibility.clone(),
        normalize: set.normalize,
        default_metadata: set.default_metadata.clone().map(Into::into),
        override_metadata: set.override_metadata.clone().map(Into::into),
    };
    let request = ConfigureSubjectRequest {
        set: Some(set),
        ..scope.request()
    };
    call(&caller.client, request).await?;
    Ok(Json(change))
}

/// Returns the previous settings.
pub(super) async fn reset_config(
    Caller(caller): Caller,
    scope: Scope,
) -> Result<Json<ConfigBody>, RegistryError> {
    let settings = scope.read(&caller.client).await?;
    if let Some(subject) = &scope.0
        && !settings.has_config()
    {
        return Err(RegistryError::subject_not_found(subject));
    }
    let request = ConfigureSubjectRequest {
        reset_compatibility: true,
        ..scope.request()
    };
    call(&caller.client, request).await?;
    Ok(Json(settings.into_config()?))
}

pub(super) async fn mode(
    Caller(caller): Caller,
    scope: Scope,
    parameters: Parameters,
) -> Result<Json<ModeBody>, RegistryError> {
    let Settings { own, defaults } = scope.read(&caller.client).await?;
    let overrides = defaults.mode.as_deref() == Some(SubjectMode::ReadOnlyOverride.as_str());
    let inherits = parameters.flag("defaultToGlobal")?;
    let mode = match (&scope.0, own.mode) {
        (Some(subject), None) if !inherits => {
            let message =
                format!("Subject '{subject}' does not have subject-level mode configured");
            return Err(RegistryError::new(Number::NoMode, message));
        }
        (_, Some(mode)) if !overrides => Some(mode),
        _ => defaults.mode,
    };
    Ok(Json(ModeBody { mode }))
}

pub(super) async fn set_mode(
    Caller(caller): Caller,
    scope: Scope,
    parameters: Parameters,
    InBody(body): InBody<ModeBody>,
) -> Result<Json<ModeBody>, RegistryError> {
    let mode = SubjectMode::parse(&body.mode.unwrap_or_default());
    let mode = mode.map_err(|error| RegistryError::new(Number::InvalidMode, error.to_string()))?;
    let mode = Some(mode.to_string());
    let set = SubjectSettings {
        mode: mode.clone(),
        ..SubjectSettings::default()
    };
    let request = ConfigureSubjectRequest {
        set: Some(set),
        force: parameters.flag("force")?,
        ..scope.request()
    };
    call(&caller.client, request).await?;
    Ok(Json(ModeBody { mode }))
}

/// Returns the previous mode.
pub(super) async fn reset_mode(
    Caller(caller): Caller,
    scope: Scope,
    parameters: Parameters,
) -> Result<Json<ModeBody>, RegistryError> {
    if parameters.flag("recursive")? {
        return Err(refusal("contexts", "recursive"));
    }
    let Settings { own, defaults } = scope.read(&caller.client).await?;
    if let Some(subject) = &scope.0
        && own.mode.is_none()
    {
        return Err(RegistryError::subject_not_found(subject));
    }
    let request = ConfigureSubjectRequest {
        reset_mode: true,
        ..scope.request()
    };
    call(&caller.client, request).await?;
    let mode = own.mode.or(defaults.mode);
    Ok(Json(ModeBody { mode }))
}

impl FromRequestParts<HttpState> for Scope {
    type Rejection = RegistryError;

    async fn from_request_parts(
        parts: &mut Parts,
        state: &HttpState,
    ) -> Result<Self, RegistryError> {
        let InPath(segments) = InPath::<Vec<String>>::from_request_parts(parts, state).await?;
        match segments.first().map(String::as_str) {
            None | Some(DEFAULT_CONTEXT) => Ok(Self(None)),
            Some(name) => Ok(Self(Some(subject_name(name)?))),
        }
    }
}

impl Scope {
    async fn read(&self, client: &Client) -> Result<Settings, RegistryError> {
        let subject = self.0.as_ref().map(SubjectName::to_string);
        let described = call(client, DescribeSubjectRequest { subject }).await?;
        let own = described.subject.and_then(|subject| subject.settings);
        Ok(Settings {
            own: own.unwrap_or_default(),
            defaults: required(described.defaults)?,
        })
    }

    /// A request that changes nothing.
    fn request(&self) -> ConfigureSubjectRequest {
        ConfigureSubjectRequest {
            subject: self.0.as_ref().map(SubjectName::to_string),
            ..ConfigureSubjectRequest::default()
        }
    }
}

impl Settings {
    fn has_config(&self) -> bool {
        let own = &self.own;
        own.compatibility.is_some()
            || own.normalize.is_some()
            || own.default_metadata.is_some()
            || own.override_metadata.is_some()
    }

    fn into_config(self) -> Result<ConfigBody, RegistryError> {
        let inherited_normalize = self.defaults.normalize.filter(|is_on| *is_on);
        Ok(ConfigBody {
            compatibility_level: required(self.own.compatibility.or(self.defaults.compatibility))?,
            normalize: self.own.normalize.or(inherited_normalize),
            default_metadata: (self.own.default_metadata.or(self.defaults.default_metadata))
                .map(Into::into),
            override_metadata: (self
                .own
                .override_metadata
                .or(self.defaults.override_metadata))
            .map(Into::into),
        })
    }
}

impl ConfigRequest {
    fn into_settings(self) -> Result<SubjectSettings, RegistryError> {
        refuse_fields(&[
            (&self.alias, "alias", "aliases"),
            (&self.alias_for_deks, "aliasForDeks", "aliases"),
            (
                &self.compatibility_group,
                "compatibilityGroup",
                "compatibility groups",
            ),
            (
                &self.compatibility_policy,
                "compatibilityPolicy",
                "compatibility policies",
            ),
            (&self.default_rule_set, "defaultRuleSet", "rule sets"),
            (&self.override_rule_set, "overrideRuleSet", "rule sets"),
            (
                &self.validate_fields,
                "validateFields",
                "reserved fields in metadata",
            ),
            (&self.validate_rules, "validateRules", "rule sets"),
        ])?;
        if self.validate_new_schemas == Some(false) {
            return Err(refusal("invalid schemas", "validateNewSchemas"));
        }
        let level = self.compatibility.or(self.compatibility_level);
        let level = level.as_deref().map(CompatibilityLevel::parse).transpose();
        let level =
            level.map_err(|_| RegistryError::new(Number::InvalidCompatibility, INVALID_LEVEL))?;
        let settings = SubjectSettings {
            compatibility: level.map(|level| level.to_string()),
            mode: None,
            normalize: self.normalize,
            default_metadata: metadata::read(self.default_metadata.as_deref())?,
            override_metadata: metadata::read(self.override_metadata.as_deref())?,
        };
        if settings == SubjectSettings::default() {
            let message = "the request changes nothing: set compatibility, normalize, defaultMetadata or overrideMetadata";
            return Err(RegistryError::new(Number::InvalidCompatibility, message));
        }
        Ok(settings)
    }
}
