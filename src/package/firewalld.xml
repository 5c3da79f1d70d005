<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Holdfast</short>
  <description>Between the nodes of a Holdfast cluster: corosync, direct heartbeats and live migration.</description>
  <port protocol="udp" port="5405-5412"/>
  <port protocol="udp" port="5419"/>
  <port protocol="tcp" port="22"/>
  <port protocol="tcp" port="49152-49215"/>
</service>
