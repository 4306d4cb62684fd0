create sequence versions cache 1;
alter table matches add column v bigint not null default nextval('versions');
